package compare

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/store"
)

// maxDivergences limits the findings listed per verdict, so that one verdict cannot crowd out another. All are counted.
const maxDivergences = 10_000

// Action is a [repair.Reconcile] with the files that the operator has brought.
type Action struct {
	repair.Reconcile
	// Export has the provider's rows, and serves one run at a time. Required.
	Export *Export
	// Saved is when the export was saved. Without Until, that bounds the end of its data.
	Saved time.Time
	// Explained are the IDs in the export that belong to no held record.
	Explained map[string]bool
	// Explain gets the IDs of a held record before that is completed, and keeps them for Explained of later runs. An error stops the run. Optional.
	Explain func(ids []string) error
	// Progress is called after every 100,000 records. Optional.
	Progress func(compared int)
}

// Finding is a difference, and what became of it.
type Finding struct {
	Difference
	// Record is the record as it was at the time At, before any change. It is zero for the verdict [Compensated].
	Record   dedup.Record
	At       time.Time
	Resolved bool
}

// Result is what an [Action] has found and done.
type Result struct {
	Coverage
	// Compared counts records. Matched counts the rows that belong to one of them, and Unknown the payments and refunds that don't.
	Compared, Matched, Unknown int
	// Counts has all differences, and Found up to 10,000 of each verdict.
	Counts map[Verdict]int
	Found  []Finding
	// Left counts what still needs an operator.
	Left int
	// Held counts the records that stay held after a restore, by reason. A reason may quote IDs of the export.
	Held map[string]int
	// Unexplained are up to 10,000 IDs that no record explains after a restore.
	Unexplained []string
	// StrayRefunds counts the unexplained refunds, which must be cleared up before sagas are retried.
	StrayRefunds int
	// Unsent counts the dead letters of released records that the store can't redrive.
	Unsent int
}

// reconciliation is one run under way.
type reconciliation struct {
	Comparison
	store    *roles.Store
	order    Action
	dry      bool
	result   Result
	restored restoration
	// unbooked are the records that are paid, and that can't be finished.
	unbooked []store.RecordState
	// refunded are the unresolved records whose payment was refunded, perhaps by a record that is still to be compared.
	refunded []*held
}

// Plan only compares.
func (a Action) Plan(ctx context.Context, st *roles.Store) (Result, error) {
	return a.run(ctx, st, true)
}

// Do compares, and applies what is proven. It refuses payments without a status, and what [repair.Reconcile.Check] refuses.
// What was changed before an error stays.
func (a Action) Do(ctx context.Context, st *roles.Store) (Result, error) {
	return a.run(ctx, st, false)
}

func (a Action) run(ctx context.Context, st *roles.Store, dry bool) (Result, error) {
	now, err := a.Check(ctx, st)
	if err != nil {
		return Result{}, err
	}
	r := reconciliation{store: st, order: a, dry: dry, result: Result{Counts: make(map[Verdict]int)}, Comparison: Comparison{
		Export: a.Export, Provider: a.Provider, IgnoreAmounts: a.IgnoreAmounts,
		Since: now.Add(-cmp.Or(a.Since, repair.DefaultReconcileSince)), Until: cmp.Or(a.Until, a.Saved, now), Sure: !a.Until.IsZero(),
	}}
	if r.Export.Unsaid > 0 && !r.dry {
		return Result{}, fmt.Errorf("%s took effect: without took_effect or --status-column a declined payment would complete its order",
			plural.Agreeing(r.Export.Unsaid, "row of the export does not say whether it", "rows of the export do not say whether they"))
	}
	r.Export.forgetComparison()
	err = r.run(ctx)
	r.result.Coverage = r.Coverage
	r.result.Matched, r.result.Unknown = r.Export.Matched()
	return r.result, err
}

// run goes through the records page by page, and fetches the next while it compares one.
func (r *reconciliation) run(ctx context.Context) error {
	const page, tellEvery = 1000, 100_000
	if err := r.findHeld(ctx); err != nil {
		return err
	}
	var fetching sync.WaitGroup
	defer fetching.Wait()
	which := store.CallQuery{Provider: r.Provider, Since: r.Since}
	next, err := r.store.RecordLister.ListCalled(ctx, which, page)
	for ; err == nil && len(next) > 0; fetching.Wait() {
		records := next
		which.After = records[len(records)-1].ClaimID
		fetching.Go(func() { next, err = r.store.RecordLister.ListCalled(ctx, which, page) })
		for _, one := range records {
			if err := r.compare(ctx, one); err != nil {
				return err
			}
			r.result.Compared++
			if r.result.Compared%tellEvery == 0 && r.order.Progress != nil {
				r.order.Progress(r.result.Compared)
			}
		}
	}
	if err == nil {
		err = r.decideHeld(ctx)
	}
	if err != nil {
		return err
	}
	for one := range r.Rest() {
		r.list(Finding{Difference: one, Record: dedup.Record{Status: dedup.Completed}})
	}
	return r.keepFindings(ctx)
}

func (r *reconciliation) compare(ctx context.Context, one store.RecordState) error {
	r.learn(one)
	differences, proven := r.Compare(one)
	if r.order.Finish && one.Record.Unresolved(one.Now, 0) && hasArrived(differences) {
		return r.finish(ctx, one, differences, isKnownToProvider(one), proven)
	}
	if r.order.Finish && one.Record.Unresolved(one.Now, 0) && len(differences) == 1 && differences[0].What == Reversed {
		r.refunded = append(r.refunded, &held{RecordState: one, differences: differences})
		return nil
	}
	if proven && !r.order.Finish {
		return r.resolve(ctx, one, store.ResolveCompleted, differences)
	}
	return r.resolve(ctx, one, "", differences)
}

func (r *reconciliation) list(one Finding) {
	if !one.Resolved {
		r.result.Left++
	}
	r.result.Counts[one.What]++
	if r.result.Counts[one.What] <= maxDivergences {
		r.result.Found = append(r.result.Found, one)
	}
}
