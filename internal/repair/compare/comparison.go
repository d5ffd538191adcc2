package compare

import (
	"cmp"
	"iter"
	"slices"
	"time"
	"unique"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/store"
)

// Comparison compares records with an export. It is not safe for concurrent use.
type Comparison struct {
	// Export is the provider's export. The comparison leaves marks in it. Required.
	Export *Export
	// Provider is the name of the provider's profile. Required.
	Provider string
	// Since and Until bound the export's data. Calls outside this period are not reported as missing.
	Since, Until time.Time
	// Sure is set if the operator gave Until. Otherwise Until is only an upper bound on the end of the data.
	Sure bool
	// IgnoreAmounts compares calls as if none had stated an amount.
	IgnoreAmounts bool

	Coverage
	undone []undone
}

// Coverage says what a comparison could check.
type Coverage struct {
	// Unlisted counts calls that this format never lists, such as creating a customer.
	Unlisted int
	// Indistinct counts a call's additional rows without an object ID, which may or may not be second payments.
	Indistinct int
	// Weighed counts calls whose amount was compared, and Unweighed those for which the export does not tell it.
	Weighed   int
	Unweighed map[payments.Obstacle]int
}

// undone is a completed record's payment that was refunded or cancelled, perhaps by a record not yet compared. It is
// kept small, since there can be one per row.
type undone struct {
	claim, saga dedup.ClaimID
	label       unique.Handle[label]
	reference   string
	payment     *row
	undoings    []*row
}

type label struct {
	what                      Verdict
	consumer, step, operation string
}

// Compare returns the differences between a record and the export. proven reports whether the export resolves an
// unknown outcome as completed: each call of the generation took effect exactly once, with the amount that it
// has stated, and was not reversed.
func (c *Comparison) Compare(record store.RecordState) (found []Difference, proven bool) {
	calls := make([]call, len(record.Calls))
	for i, made := range record.Calls {
		calls[i] = call{MadeCall: made, nature: natureOf(made.Provider, made.Operation)}
	}
	slices.SortFunc(calls, func(a, b call) int { return cmp.Or(compareNames(a, b), cmp.Compare(a.Generation, b.Generation)) })
	proven, shown := record.Record.Unresolved(record.Now, 0), false
	for rest := calls; len(rest) > 0; {
		end := 1
		for end < len(rest) && compareNames(rest[0], rest[end]) == 0 {
			end++
		}
		generations, latest := rest[:end], &rest[end-1]
		rest = rest[end:]
		present := latest.Generation == record.Record.Generation
		if latest.Provider != c.Provider {
			proven = proven && (!present || latest.tookEffect())
			continue
		}
		sum := c.tally(generations, calls)
		for _, what := range c.judge(record, latest, sum) {
			proven = proven && what == Unrecorded
			one := Difference{
				What: what, Claim: record.ClaimID, Consumer: record.Consumer.Name, Step: latest.Step, Operation: latest.Operation,
				Reference: latest.Reference, Objects: sum.objects(), Stated: sum.amount.stated.String(), Reported: sum.amount.reported.String(),
			}
			if !slices.ContainsFunc(found, one.repeats) {
				found = append(found, one)
			}
		}
		switch {
		case !present:
			proven = proven && sum.paid == 0
		case latest.purpose == prepares:
			proven = proven && (sum.done || latest.tookEffect())
		default:
			proven, shown = proven && sum.done && (latest.own || latest.tookEffect()), true
		}
	}
	return found, proven && shown
}

func compareNames(a, b call) int {
	return cmp.Or(cmp.Compare(a.Step, b.Step), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Provider, b.Provider))
}

// repeats reports whether two calls of a step, such as an authorization and its capture, have the same verdict on the
// same payment.
func (d Difference) repeats(other Difference) bool {
	return d.What == other.What && d.Step == other.Step && len(d.Objects) > 0 && d.Objects[0] != "?" && slices.Equal(d.Objects, other.Objects)
}

// judge gives the verdicts on a call.
func (c *Comparison) judge(record store.RecordState, latest *call, sum tally) (verdicts []Verdict) {
	say := func(what Verdict, when bool) {
		if when {
			verdicts = append(verdicts, what)
		}
	}
	r := record.Record
	repeated := sum.paid-sum.returns > 1+latest.rivals
	say(Repeated, repeated)
	if r.Status == dedup.Processing && !r.Released && !r.Unresolved(record.Now, 0) {
		return verdicts // its owner is running
	}
	completed := r.Status == dedup.Completed
	// expected is whether the export should show the call as done.
	expected := completed && latest.Generation == r.Generation && !latest.Fate().Harmless() &&
		r.CompletedAt.Before(c.Until) && !latest.FirstAt.Before(c.Since)
	good := sum.has(payments.Done, payments.Unsaid)
	reversed := sum.has(payments.Refunded, payments.Reversed)
	declined := expected && len(latest.effects) > 0 && !good && !reversed && !sum.has(payments.Pending, payments.Authorized, payments.Unclear)
	if completed && sum.given == 1 && sum.paid == 0 && !sum.has(payments.Reversed) && len(latest.undoings) > 0 && (reversed || declined) {
		c.postpone(record, latest, reversed)
		reversed, declined = false, false
	}
	unpaid := sum.has(payments.Pending) || sum.has(payments.Authorized) && (!completed || latest.purpose == captures)
	// An object that moves no money, such as an invoice, proves that the call arrived, but not that it was paid.
	money := slices.ContainsFunc(sum.effects, func(one effect) bool { return one.kind != payments.Other })
	doubtful := good && !completed && latest.purpose != prepares && !latest.Fate().Harmless() && (!money || latest.indistinct || !latest.own && !latest.tookEffect())
	unclear := doubtful || sum.capturedAgain || sum.has(payments.Unclear)
	unrecorded := good && money && !unclear && !reversed && (!completed || latest.Fate().Harmless())
	c.countWeighing(sum.amount)

	say(Unrecorded, unrecorded)
	say(Unequal, sum.amount.differs() && (!repeated || sum.amount.reported.Value < sum.amount.stated.Value))
	say(Unchecked, unrecorded && sum.amount.obstacle != "")
	say(Reversed, reversed)
	say(Declined, declined)
	say(Pending, unpaid && (expected || !completed))
	say(Unclear, unclear || sum.paid > 1 && !repeated)
	switch {
	case len(latest.effects) > 0 || !expected || !latest.tookEffect():
	case !c.lists(latest):
		c.Unlisted++
	case c.Sure && c.Export.Gap == "":
		say(Missing, true)
	default:
		say(Absent, true)
	}
	return verdicts
}

func (c *Comparison) countWeighing(one weighing) {
	switch {
	case one.obstacle != "":
		if c.Unweighed == nil {
			c.Unweighed = make(map[payments.Obstacle]int)
		}
		c.Unweighed[one.obstacle]++
	case one.made():
		c.Weighed++
	}
}

// lists reports whether such an export has a row by which the call can be found.
func (c *Comparison) lists(one *call) bool {
	switch {
	case one.purpose == prepares, one.optional, (one.purpose == refunds || one.outgoing) && c.Export.NoRefunds:
		return false
	case c.Export.Keyed:
		return true
	}
	return one.purpose != cancels && one.Reference != ""
}

func (c *Comparison) postpone(record store.RecordState, one *call, refunded bool) {
	what := Declined
	if refunded {
		what = Reversed
	}
	payment := slices.MaxFunc(one.effects, func(a, b effect) int { return cmp.Compare(a.state, b.state) }).rows[0]
	if last := len(c.undone) - 1; last >= 0 && c.undone[last].claim == record.ClaimID && slices.Equal(c.undone[last].undoings, one.undoings) {
		return // another call of the step has said so
	}
	c.undone = append(c.undone, undone{
		record.ClaimID, record.Saga, unique.Make(label{what, record.Consumer.Name, one.Step, one.Operation}), one.Reference, payment, one.undoings,
	})
}

// Rest returns the payments of completed records that were refunded or cancelled, but not by any compared record. Call
// it after the last Compare.
func (c *Comparison) Rest() iter.Seq[Difference] {
	return func(yield func(Difference) bool) {
		for _, one := range c.undone {
			if !slices.ContainsFunc(one.undoings, func(its *row) bool { return !c.Export.isWanted(its) }) {
				continue
			}
			l, object := one.label.Value(), cmp.Or(c.Export.objectOf(one.payment), "?")
			if !yield(Difference{
				What: l.what, Claim: one.claim, Saga: one.saga, Consumer: l.consumer, Step: l.step, Operation: l.operation, Reference: one.reference, Objects: []string{object},
			}) {
				return
			}
		}
	}
}
