package compare

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/money/operations"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/store"
)

// A record that a restore holds has lost its calls. Their keys and references are derived again, for each step and operation that its
// consumer is known to have. What is found that way is certain. What is not found proves nothing by itself.

// site is a call in a handler's code.
type site struct{ provider, step, operation string }

// move is a site without what an export does not tell apart, such as an authorization and its capture.
type move struct {
	provider, step   string
	undoes, outgoing bool
}

func (s site) move() move {
	of := natureOf(s.provider, s.operation)
	return move{s.provider, s.step, of.purpose.undoes(), of.outgoing}
}

// moves are all that one run of a handler has made.
type moves map[move]bool

func movesOf(calls []store.MadeCall, generation int) moves {
	all := make(moves)
	for _, one := range calls {
		if one.Generation == generation && natureOf(one.Provider, one.Operation).purpose != prepares {
			all[site{one.Provider, one.Step, one.Operation}.move()] = true
		}
	}
	return all
}

func (m moves) isPartOf(other moves) bool {
	return len(m) < len(other) && !slices.ContainsFunc(slices.Collect(maps.Keys(m)), func(one move) bool { return !other[one] })
}

// habits are what the records of a consumer show of its handlers.
type habits struct {
	sites []site
	runs  []moves
	// unlisted means that it makes calls which the export would not show.
	unlisted bool
	// follows means that it captures or confirms the payments of others, whose rows then look explained.
	follows bool
}

// mostHabits bounds the work for a consumer whose steps have names of their own in each run. Its other payments then stay unexplained.
const mostHabits = 64

func (h *habits) learnSite(one site) {
	if len(h.sites) < mostHabits && !slices.Contains(h.sites, one) {
		h.sites = append(h.sites, one)
	}
}

func (h *habits) learnRun(made moves) {
	if len(made) > 0 && len(h.runs) < mostHabits && !h.has(made) {
		h.runs = append(h.runs, made)
	}
}

func (h *habits) has(made moves) bool {
	return slices.ContainsFunc(h.runs, func(one moves) bool { return maps.Equal(one, made) })
}

// any reports whether some run has made such a move.
func (h *habits) any(is func(move) bool) bool {
	return slices.ContainsFunc(h.runs, func(one moves) bool { return slices.ContainsFunc(slices.Collect(maps.Keys(one)), is) })
}

// sagaKey matches the key of a saga's step or command: what comes before the time at which its instance began, the digest of a
// namespace, and what follows.
var sagaKey = regexp.MustCompile(`^((?:.*,)?)(36:[0-9a-f-]{36}),\d+:[0-9a-z]+(?:\.([0-9a-f]{16}))?(,.+)$`)

// keysOf returns the keys from which an intent's provider keys may have been derived. A saga's don't name the instance's time.
func keysOf(key dedup.Key) []dedup.Key {
	if parts := sagaKey.FindStringSubmatch(key.ID); parts != nil {
		return []dedup.Key{key, {Scope: key.Scope, ID: parts[1] + parts[2] + "," + dedup.JoinParts(parts[3]) + parts[4]}}
	}
	return []dedup.Key{key}
}

// isCompensation is for a key that sagaKey matches.
func isCompensation(key dedup.Key) bool {
	if strings.HasPrefix(key.ID, "36:") && strings.Count(key.ID, ",") == 4 { // a command's, with its generation of undoing
		return true
	}
	return strings.Contains(key.ID, ",4:undo,")
}

// kindOf is equal for the records that one handler makes, as far as their keys show that.
func kindOf(consumer string, key dedup.Key) string {
	if parts := sagaKey.FindStringSubmatch(key.ID); parts != nil {
		return dedup.JoinParts(consumer, parts[1], parts[4])
	}
	return dedup.JoinParts(consumer)
}

// lostGenerations is how many generations are tried beyond that of a record.
const lostGenerations = 3

// lostCalls returns the calls of an intent that have rows in the export.
func (c *Comparison) lostCalls(consumer string, of store.Unresolved, known []site) (found []store.MadeCall) {
	sites := slices.Clone(known)
	for _, operation := range append(operations.Usual(c.Provider), "payment", "refund") {
		if one := (site{c.Provider, "", operation}); !slices.Contains(sites, one) {
			sites = append(sites, one)
		}
	}
	if sagaKey.MatchString(of.Key.ID) && isCompensation(of.Key) { // a row without a kind fits the first site of its step
		sites = slices.Concat(slices.DeleteFunc(slices.Clone(sites), func(one site) bool { return !one.move().undoes }),
			slices.DeleteFunc(sites, func(one site) bool { return one.move().undoes }))
	}
	for generation := 1; generation <= of.Record.Generation+lostGenerations; generation++ {
		intent := provider.Intent{Consumer: consumer, Key: of.Key, Generation: generation, Namespace: of.Namespace}
		var byKey, byReference []store.MadeCall
		for _, at := range sites {
			made := store.MadeCall{Entry: provider.Entry{Pending: 1}, Provider: at.provider, Step: at.step, Operation: at.operation, Generation: generation}
			made.Reference, _ = provider.DeriveKey(provider.ReferenceForm, nil, intent, at.step, "reference") // an empty one has no rows
			inStep := func(other store.MadeCall) bool { return other.Step == at.step }
			if made.Key = c.lostKey(intent, at); made.Key != "" {
				byKey = append(byKey, made)
			} else if !slices.ContainsFunc(byReference, inStep) && c.Export.fits(made.Reference, at.move().undoes) {
				byReference = append(byReference, made)
			}
		}
		found = append(found, byKey...)
		for _, one := range byReference {
			if !slices.ContainsFunc(byKey, func(other store.MadeCall) bool { return other.Step == one.Step }) {
				found = append(found, one)
			}
		}
	}
	return found
}

// lostKey returns the provider key of a call if the export has it, and otherwise "".
func (c *Comparison) lostKey(intent provider.Intent, at site) string {
	if !c.Export.Keyed {
		return ""
	}
	for _, intent.Key = range keysOf(intent.Key) {
		for _, form := range []provider.Form{provider.UUIDForm, provider.ReferenceForm} {
			key, err := provider.DeriveKey(form, nil, intent, at.step, at.operation)
			if err == nil && (len(c.Export.rowsOf(key)) > 0 || c.Export.Bank && len(c.Export.rowsOf(provider.UETR(key))) > 0) {
				return key
			}
		}
	}
	return ""
}

// fits reports whether the rows of a reference are those of a refund, or of a payment, as asked. A refund may bear the reference of its payment.
func (e *Export) fits(reference string, undoes bool) bool {
	rows := e.rowsOf(reference)
	pays := slices.ContainsFunc(rows, func(one *row) bool { return one.kind == payments.Payment })
	refunds := slices.ContainsFunc(rows, func(one *row) bool { return one.kind == payments.Refund })
	return len(rows) > 0 && (undoes == (refunds && !pays) || !pays && !refunds)
}

// unexplained are the effects in an export that no call accounts for.
type unexplained struct {
	payments, refunds int
	// objects are some of their ids.
	objects []string
}

// unexplained leaves out the objects that an operator has explained. Call it after the last Compare.
func (e *Export) unexplained(explained map[string]bool) (left unexplained) {
	seen := make(map[string]bool)
	for i := range e.rows {
		one := &e.rows[i]
		object := e.objectOf(one)
		switch {
		case one.kind == payments.Other, one.state == payments.Declined, object != "" && (seen[object] || explained[object]):
			continue
		case !e.isKnown(one) && one.kind != payments.Refund && (one.kind != payments.Any || one.state != payments.Refunded):
			left.payments++
		case !e.isUndoingExplained(one):
			left.refunds++
		default:
			continue
		}
		if seen[object] = true; len(left.objects) < maxDivergences {
			left.objects = append(left.objects, cmp.Or(object, "?"))
		}
	}
	return left
}

// isKnown reports whether a record has a key or a reference of the row's object.
func (e *Export) isKnown(one *row) bool {
	if one.marks&known == 0 && one.linked() {
		for other := range e.find(byObject, e.objectOf(one)) {
			if other.marks&known != 0 {
				return true
			}
		}
	}
	return one.marks&known != 0
}

// isUndoingExplained reports whether a row gives no money back, or a call of ours has done that.
func (e *Export) isUndoingExplained(one *row) bool {
	if one.kind != payments.Refund && one.state != payments.Refunded && one.state != payments.Cancelled || e.isWanted(one) {
		return true
	}
	refunds := e.refundsOf(effect{object: e.objectOf(one), kind: one.kind})
	return len(refunds) > 0 && !slices.ContainsFunc(refunds, func(its effect) bool { return its.stands() && !e.isWanted(its.rows[0]) })
}

// objectsOf returns the ids in the rows of some calls.
func (c *Comparison) objectsOf(calls []store.MadeCall) []string {
	var rows []*row
	for _, one := range calls {
		rows = slices.Concat(rows, c.Export.rowsOf(one.Key), c.Export.rowsOf(one.Reference))
	}
	return tally{effects: c.Export.effects(rows)}.objects()
}
