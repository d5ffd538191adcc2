package compare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// To finish a payment is to let its handler run again with the same keys. The provider gives the first answer, and the handler does all
// that is left: later calls, its writes, its events, and the answer to a saga.

// timeToRun is how much of a window must be left. The consumer makes no call after it in any case.
const timeToRun = time.Minute

// hasArrived reports whether an export shows calls of a record, and nothing that a person must look at.
func hasArrived(differences []Difference) bool {
	return len(differences) > 0 && !slices.ContainsFunc(differences, func(one Difference) bool {
		return one.What != Unrecorded && one.What != Pending && one.What != Unchecked
	})
}

// finish decides an unresolved record of which [hasArrived] holds. known means that the provider still knows its keys, and proven that the
// export shows all of it as paid.
func (r *reconciliation) finish(ctx context.Context, one store.RecordState, differences []Difference, known, proven bool) error {
	repeats := known && !parked.IsSuperseded(one.Reason) && !parked.IsFinal(one.Reason)
	if repeats {
		var err error
		if repeats, err = r.comesAgain(ctx, one); err != nil {
			return err
		}
	}
	switch {
	case repeats:
		return r.resolve(ctx, one, store.ResolveRepeated, renamed(differences, Finished))
	case proven:
		r.unbooked = append(r.unbooked, one)
		differences = renamed(differences, Unbooked)
	}
	return r.resolve(ctx, one, "", differences)
}

// finishRefunded finishes the payments whose refunds other records have made. Those wait for them.
func (r *reconciliation) finishRefunded(ctx context.Context) (err error) {
	for _, one := range r.refunded {
		one.found = slices.DeleteFunc(slices.Clone(one.Calls), func(made store.MadeCall) bool { return !r.hasRows(made) })
		if r.wasUndoneByUs(one) {
			err = r.finish(ctx, one.RecordState, one.differences, isKnownToProvider(one.RecordState), true)
		} else {
			err = r.resolve(ctx, one.RecordState, "", one.differences)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// renamed gives each call one verdict.
func renamed(differences []Difference, to Verdict) (all []Difference) {
	for _, one := range differences {
		if one.What = to; !slices.ContainsFunc(all, func(other Difference) bool { return other.Step == one.Step && other.Operation == one.Operation }) {
			all = append(all, one)
		}
	}
	return all
}

func isKnownToProvider(one store.RecordState) bool {
	until, err := one.Repeatable()
	return err == nil && (until.IsZero() || until.Sub(one.Now) > timeToRun)
}

// wasKnownToProvider is isKnownToProvider for lost calls. They were made after the backup, under the keys of their generation.
func (r *reconciliation) wasKnownToProvider(one *held) bool {
	state, window := r.restored.state, r.restored.window
	if i := slices.IndexFunc(provider.Profiles(), func(its provider.Profile) bool { return its.Name == r.Provider }); window == nil && i >= 0 {
		if profile := provider.Profiles()[i]; profile.RemembersErrors == provider.Yes {
			window = new(profile.Window - profile.Margin)
		}
	}
	return window != nil && one.Now.Add(timeToRun).Sub(state.From) < *window && !parked.RestoredUntil(one.Reason).Before(state.From) &&
		!strings.Contains(one.Reason, parked.Swept) &&
		!slices.ContainsFunc(one.found, func(lost store.MadeCall) bool { return lost.Generation != one.Record.Generation })
}

// comesAgain reports whether something runs the handler of a record once it may: a message that the store keeps, or a saga. A client or
// a job may never come back.
func (r *reconciliation) comesAgain(ctx context.Context, one store.RecordState) (bool, error) {
	if !one.Saga.IsZero() {
		return true, nil
	}
	if st := r.store.LetterLister; st != nil {
		letters, err := st.ListLetters(ctx, store.LetterQuery{ClaimID: one.ClaimID, Class: dedup.ClassIndeterminate}, 1)
		if len(letters) > 0 || err != nil {
			return len(letters) > 0, err
		}
	}
	if st := r.store.DeferralReader; st != nil {
		deferred, err := st.FindDeferred(ctx, one.ClaimID)
		return len(deferred) > 0, err
	}
	return false, nil
}

// loadExplained adds the IDs that earlier runs have stored for this restore.
func (r *reconciliation) loadExplained(ctx context.Context) error {
	stored, err := servicestate.LoadReconciled(ctx, r.store)
	if err != nil || !r.order.Finish || len(stored.Explained) == 0 || !stored.For.Equal(r.restored.state.Until) {
		return err
	}
	slices.Sort(stored.Explained)
	all := make(map[string]bool)
	maps.Copy(all, r.order.Explained)
	for i := range r.Export.rows {
		id := r.Export.objectOf(&r.Export.rows[i])
		if _, has := slices.BinarySearch(stored.Explained, servicestate.ExplainedDigest(id)); has {
			all[id] = true
		}
	}
	r.order.Explained = all
	return nil
}

// ErrTooManyExplained is for more IDs than the store keeps.
var ErrTooManyExplained = errors.New("too many IDs are explained for the database to keep them")

// keepFindings stores the records that are paid and not booked, and the explanations. It forgets what is no longer needed.
func (r *reconciliation) keepFindings(ctx context.Context) error {
	if !r.order.Finish || r.dry {
		return nil
	}
	explained := slices.Concat(slices.Collect(maps.Keys(r.order.Explained)), r.restored.paidByHand)
	entry := store.TrailEntry{Verb: "reconcile", Who: r.order.Who, Why: r.order.Why}
	switch {
	case len(r.unbooked) > 0:
		entry.Consumer = r.unbooked[0].Consumer.Name
	case len(r.restored.held) > 0:
		entry.Consumer = r.restored.held[0].Consumer.Name
	default:
		entry.Verb = ""
	}
	return servicestate.ChangeReconciled(ctx, r.store, entry, func(f *servicestate.Reconciled) error {
		earlier, err := f.Unbooked(ctx, r.store.RecordLister)
		f.Paid = make(map[string]int64)
		for _, one := range slices.Concat(earlier, r.unbooked) {
			if len(f.Paid) < servicestate.MostPaid { // the others are still listed as unknown
				f.Paid[one.ClaimID.String()] = one.Record.LockVersion
			}
		}
		if until := r.restored.state.Until; len(r.restored.held) == 0 || !f.For.Equal(until) {
			f.Explained, f.For = nil, time.Time{}
		}
		if len(r.restored.held) == 0 || len(explained) == 0 {
			return err
		}
		for _, id := range explained {
			f.Explained = append(f.Explained, servicestate.ExplainedDigest(id))
		}
		if f.Explained, f.For = slices.Compact(slices.Sorted(slices.Values(f.Explained))), r.restored.state.Until; len(f.Explained) > servicestate.MostExplained {
			return fmt.Errorf("%w, more than %d: use --apply, which keeps them in your file", ErrTooManyExplained, servicestate.MostExplained)
		}
		return err
	})
}
