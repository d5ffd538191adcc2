package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/store"
)

// restoration decides the records that a restore holds.
//
// Invariant: one is released only if the export covers all that was lost, and each effect in it belongs to another record. That holds
// whatever keys and references the lost calls had.
type restoration struct {
	held []*held
	// until is the latest time up to which records may be lost.
	until time.Time
	// habits are by consumer, from completed records, and kinds by kindOf, from held ones.
	habits, kinds map[string]*habits
	// last is when the latest payment that the backup knows was made, and reached when the latest of them that is in the export.
	last, reached time.Time
	// state is that of the store, and window the shortest that a call of the backup has to this provider, or nil.
	state  servicestate.Restore
	window *time.Duration
	// paidByHand are the IDs of the payments whose held records an operator is to complete.
	paidByHand []string
	// kept is for [store.RedriveOrder].KeptBefore.
	kept time.Duration
}

// held is a record that a restore holds.
type held struct {
	store.RecordState
	as   store.Unresolved
	kind string

	made        moves
	found       []store.MadeCall
	differences []Difference
	proven      bool
}

func habitsOf(all map[string]*habits, name string) *habits {
	if all[name] == nil {
		all[name] = new(habits)
	}
	return all[name]
}

// findHeld reads the records that a restore holds. A store that does not know its consumers has none.
func (r *reconciliation) findHeld(ctx context.Context) (err error) {
	const page = 1000
	r.restored.habits, r.restored.kinds = make(map[string]*habits), make(map[string]*habits)
	if r.restored.state, err = servicestate.LoadRestore(ctx, r.store); err == nil {
		err = r.loadExplained(ctx)
	}
	if err != nil {
		return err
	}
	r.Export.markExplained(r.order.Explained)
	if r.store.Watched == nil {
		return nil
	}
	overview, err := r.store.Watched.Overview(ctx)
	for _, of := range overview.Consumers {
		for skip, more := 0, of.Unresolved > 0 && !of.Shadow; more && err == nil; skip += page {
			var some []store.Unresolved
			some, err = r.store.Resolver.Unresolved(ctx, of.Name, 0, skip, page)
			more = len(some) == page
			for _, one := range some {
				if err == nil && parked.IsRestored(one.Reason) {
					err = r.hold(ctx, one)
				}
			}
		}
	}
	return err
}

func (r *reconciliation) hold(ctx context.Context, one store.Unresolved) error {
	record, err := r.store.RecordLister.FindRecord(ctx, one.ClaimID)
	if err != nil || record.Record.LockVersion != one.Record.LockVersion {
		return err
	}
	r.restored.held = append(r.restored.held, &held{RecordState: record, as: one, kind: kindOf(record.Consumer.Name, one.Key)})
	if until := parked.RestoredUntil(one.Reason); until.After(r.restored.until) {
		r.restored.until = until
	}
	return nil
}

// learn notes what a compared record says about its consumer, and about how far back the export reaches.
func (r *reconciliation) learn(record store.RecordState) {
	if len(r.restored.held)+len(r.order.Release) == 0 {
		return
	}
	of := habitsOf(r.restored.habits, record.Consumer.Name)
	for _, made := range record.Calls {
		one := call{MadeCall: made, nature: natureOf(made.Provider, made.Operation)}
		switch {
		case one.purpose == prepares:
		case one.Provider != r.Provider, !r.lists(&one):
			of.unlisted = true
		case one.tookEffect() && one.purpose.takes() && one.FirstAt.Before(r.restored.until):
			r.restored.last = later(r.restored.last, one.FirstAt)
			if r.hasRows(made) {
				r.restored.reached = later(r.restored.reached, one.FirstAt)
			}
		}
		if one.purpose != prepares && one.Provider == r.Provider {
			of.learnSite(site{one.Provider, one.Step, one.Operation})
			if shortest := r.restored.window; one.Window != nil && one.FirstAt.Before(r.restored.until) && (shortest == nil || *one.Window < *shortest) {
				r.restored.window = one.Window
			}
		}
	}
	if record.Record.Status == dedup.Completed {
		of.learnRun(movesOf(record.Calls, record.Record.Generation))
		has := func(is func(purpose) bool) bool {
			return slices.ContainsFunc(record.Calls, func(made store.MadeCall) bool { return is(natureOf(made.Provider, made.Operation).purpose) })
		}
		of.follows = of.follows || has(purpose.takes) && !has(func(its purpose) bool { return its == pays })
	}
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

func (r *reconciliation) hasRows(made store.MadeCall) bool {
	return len(r.Export.rowsOf(made.Key))+len(r.Export.rowsOf(made.Reference)) > 0
}

// decideHeld comes after all records with calls were compared.
func (r *reconciliation) decideHeld(ctx context.Context) error {
	// The export has a call that the backup knows: the record was compared like any other.
	all := slices.DeleteFunc(slices.Clone(r.restored.held), func(one *held) bool { return slices.ContainsFunc(one.Calls, r.hasRows) })
	for _, one := range all {
		r.search(one)
	}
	if err := r.finishRefunded(ctx); err != nil {
		return err
	}
	if err := r.turnBackRefunded(ctx); err != nil || len(all)+len(r.order.Release) == 0 {
		return err
	}
	left, reasons := r.Export.unexplained(r.order.Explained), make(map[string]int)
	r.result.Compared += len(all)
	r.result.Unexplained, r.result.Held = left.objects, reasons
	for _, one := range all {
		var verb store.Verb
		one.proven = one.proven || r.wasUndoneByUs(one)
		isDeclined := len(one.found) > 0 && len(one.differences) == 0 && !one.proven
		if r.order.Finish && isDeclined {
			one.differences = []Difference{one.difference(Unclear)}
		}
		if r.order.Finish && (isDeclined || hasArrived(one.differences)) {
			proven := one.proven && r.mayBeCutShort(one, left) == ""
			if err := r.finish(ctx, one.RecordState, one.differences, r.wasKnownToProvider(one), proven); err != nil {
				return err
			}
			if last := len(r.unbooked) - 1; last >= 0 && r.unbooked[last].ClaimID == one.ClaimID {
				r.restored.paidByHand = append(r.restored.paidByHand, r.newlyExplained(one.differences)...)
			}
			continue
		}
		switch {
		case one.proven && r.order.Finish: // the export shows only calls that move no money
			one.differences = []Difference{one.difference(Unclear)}
		case one.proven:
			verb = store.ResolveCompleted
			if why := r.mayBeCutShort(one, left); why != "" {
				verb, one.differences = "", []Difference{one.difference(Held)}
				one.differences[0].Objects = r.objectsOf(one.found)
				reasons[why]++
			}
		case len(one.found) > 0 && len(one.differences) == 0:
			one.differences = []Difference{one.difference(Unclear)}
		case len(one.found) == 0:
			verb, one.differences = store.ResolveReopened, []Difference{one.difference(Lacking)}
			if why := r.mayBeHidden(one, left); why != "" {
				verb, one.differences[0].What = "", Held
				if reasons[why]++; !slices.Contains(r.order.Release, one.Consumer.Name) { // it may have nothing to do with this provider
					continue
				}
			}
		}
		if verb == store.ResolveCompleted && !r.dry && r.order.Explain != nil {
			if err := r.order.Explain(r.newlyExplained(one.differences)); err != nil {
				return err
			}
		}
		if err := r.resolve(ctx, one.RecordState, verb, one.differences); err != nil {
			return err
		}
	}
	if len(r.order.Release) > 0 {
		r.result.StrayRefunds = left.refunds
		r.result.Left += left.refunds
	}
	return nil
}

// newlyExplained returns the IDs in a completed record's differences that the operator's list lacks.
func (r *reconciliation) newlyExplained(differences []Difference) (ids []string) {
	for _, one := range differences {
		for _, id := range one.Objects {
			if id != "?" && !r.order.Explained[id] {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

func (h *held) difference(what Verdict) Difference {
	one := Difference{What: what, Claim: h.ClaimID, Consumer: h.Consumer.Name, Objects: []string{}}
	if len(h.found) > 0 {
		one.Step, one.Operation, one.Reference = h.found[0].Step, h.found[0].Operation, h.found[0].Reference
	}
	return one
}

// search compares the lost calls of a record that are in the export.
func (r *reconciliation) search(one *held) {
	if !one.as.Withheld() {
		one.found = r.lostCalls(one.Consumer.Name, one.as, habitsOf(r.restored.habits, one.Consumer.Name).sites)
	}
	if len(one.found) == 0 {
		return
	}
	lost := one.RecordState
	lost.Calls, lost.Record.Generation = one.found, one.found[len(one.found)-1].Generation
	one.made = movesOf(lost.Calls, lost.Record.Generation)
	one.differences, one.proven = r.Compare(lost)
	habitsOf(r.restored.kinds, one.kind).learnRun(one.made)
}

// mayBeCutShort returns why the lost run of a record may have ended between two calls, or "".
func (r *reconciliation) mayBeCutShort(one *held, left unexplained) string {
	completed := habitsOf(r.restored.habits, one.Consumer.Name)
	switch {
	case completed.has(one.made):
	case slices.ContainsFunc(slices.Concat(completed.runs, habitsOf(r.restored.kinds, one.kind).runs), one.made.isPartOf):
		return "the export has only some of the calls that their consumer makes"
	case left.payments > 0:
		return left.String()
	}
	return ""
}

// wasUndoneByUs reports whether a record's only difference is a refund that another record has made.
func (r *reconciliation) wasUndoneByUs(one *held) bool {
	if len(one.differences) != 1 || one.differences[0].What != Reversed || len(one.found) != 1 || !natureOf(r.Provider, one.found[0].Operation).purpose.takes() {
		return false
	}
	rows := append(r.Export.rowsOf(one.found[0].Key), r.Export.rowsOf(one.found[0].Reference)...)
	for _, its := range r.Export.effects(rows) {
		refunds := r.Export.refundsOf(its)
		if its.kind != payments.Refund && (its.state == payments.Reversed || len(refunds) == 0 ||
			slices.ContainsFunc(refunds, func(refund effect) bool { return refund.stands() && !r.Export.isWanted(refund.rows[0]) })) {
			return false
		}
	}
	one.differences[0].What = Unrecorded
	return true
}

// mayBeHidden returns why a record that was not found may have taken effect all the same, or "".
func (r *reconciliation) mayBeHidden(one *held, left unexplained) string {
	completed, alike := habitsOf(r.restored.habits, one.Consumer.Name), habitsOf(r.restored.kinds, one.kind)
	undoes, leaves := func(its move) bool { return its.undoes }, func(its move) bool { return its.undoes || its.outgoing }
	isStep := sagaKey.MatchString(one.as.Key.ID)
	onlyPays := isStep && len(alike.runs) > 0 && !alike.any(leaves) // a step has one handler, and a consumer may have several
	isUnknown := len(alike.runs)+len(completed.runs) == 0 || isStep && isCompensation(one.as.Key)
	switch {
	case !slices.Contains(r.order.Release, one.Consumer.Name):
		return fmt.Sprintf("--release does not name their consumer, %q", one.Consumer.Name)
	case r.order.Since <= 0, r.order.Finish && !r.restored.state.From.IsZero() && r.Since.After(r.restored.state.From):
		return "--since must say how far back the export reaches, which is to before the backup"
	case !r.Sure || r.Until.Before(r.restored.until):
		return "--until must say that the export reaches " + r.restored.until.Add(time.Second).Format(time.RFC3339)
	case r.Export.Lags, r.Export.Bank:
		return "such an export lacks payments until they are settled"
	case r.Export.Gap != "":
		return "the export is incomplete"
	case r.restored.reached.Before(r.restored.last):
		return "the export lacks the last payment that the backup knows, of " + r.restored.last.UTC().Format(time.RFC3339)
	case strings.Contains(one.as.Reason, parked.Swept), slices.ContainsFunc(one.Calls, r.mayPrecedeExport):
		return "they may have taken effect before the export begins"
	case completed.unlisted, completed.follows && len(alike.runs) == 0, r.Export.NoRefunds && !onlyPays && (isUnknown || completed.any(leaves) || alike.any(leaves)):
		return "their consumer may make calls that this export does not tell apart, or does not list"
	case left.payments > 0, left.refunds > 0 && (!isStep || len(alike.runs) == 0 || alike.any(undoes)):
		return left.String()
	}
	return ""
}

// mayPrecedeExport is for a call that the backup knows, and that the export lacks.
func (r *reconciliation) mayPrecedeExport(made store.MadeCall) bool {
	fate := made.Fate()
	return !fate.Harmless() && natureOf(made.Provider, made.Operation).purpose != prepares && (fate.Settled() || made.Provider != r.Provider || made.FirstAt.Before(r.Since))
}

func (u unexplained) String() string {
	return fmt.Sprintf("the export has %s and %s that no record explains, such as %s; let the sagas go on first, "+
		"and add those that belong to no held record to the file of --explained",
		plural.Counted(u.payments, "payment"), plural.Counted(u.refunds, "refund"), strings.Join(u.objects[:min(len(u.objects), MaxObjects)], " "))
}

// resolve lists the differences of a record, and applies a decision unless that is empty.
func (r *reconciliation) resolve(ctx context.Context, one store.RecordState, verb store.Verb, differences []Difference) error {
	resolved := false
	if verb != "" && !r.dry {
		_, err := ending.Resolve(ctx, r.store, one, ending.Decision(one, verb, r.order.Who, r.order.Why))
		if err != nil && !errors.Is(err, dedup.ErrLeaseLost) { // else it has changed meanwhile
			return err
		}
		resolved = err == nil
	}
	if resolved && verb != store.ResolveCompleted {
		if err := r.redrive(ctx, one.ClaimID); err != nil {
			return fmt.Errorf("record %v is released, and its dead letter is not redriven: %w", one.ClaimID, err)
		}
	}
	for _, found := range differences {
		found.Saga = one.Saga
		r.list(Finding{Difference: found, Record: one.Record, At: one.Now, Resolved: resolved})
	}
	return nil
}

// redrive sends the message of a released record again. A request, a job and a step have none, and come back by themselves.
func (r *reconciliation) redrive(ctx context.Context, claim dedup.ClaimID) error {
	const lettersPerClaim = 100
	st := r.store.Repairs
	if st == nil {
		return nil
	}
	letters, err := st.ListLetters(ctx, store.LetterQuery{ClaimID: claim, Class: dedup.ClassIndeterminate}, lettersPerClaim)
	for _, one := range letters {
		order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: one.ID, Who: r.order.Who, Why: r.order.Why}, KeptBefore: r.restored.kept}
		switch kept, err := st.Redrive(ctx, order); {
		case err == nil:
			r.restored.kept = max(r.restored.kept, kept)
		case errors.Is(err, store.ErrNoLetter), errors.Is(err, store.ErrClaimTaken): // another copy has run it
		case errors.Is(err, store.ErrMessage), errors.Is(err, errors.ErrUnsupported):
			r.result.Unsent++
		default:
			return err
		}
	}
	return err
}
