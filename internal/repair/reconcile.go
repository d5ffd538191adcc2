package repair

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/roles"
)

// DefaultReconcileSince is how far [Reconcile] looks back.
const DefaultReconcileSince = 7 * 24 * time.Hour

// Reconcile compares records with a provider's export, and completes those that the export proves. After a restore, it also releases
// the records that provably had no effect, and turns back the sagas that were refunded.
type Reconcile struct {
	Order
	// Provider is the name of the provider's profile, and Export has its rows. Required.
	Provider string
	Export   *compare.Export
	// Since is how far back the export reaches, and Until where its data end. Nothing is released without both.
	Since time.Duration
	Until time.Time
	// Saved is when the export was saved. Without Until, that bounds the end of its data.
	Saved time.Time
	// Finish completes no record. It lets the handlers of the proven ones run again, or else marks those as paid and not booked.
	Finish bool
	// IgnoreAmounts compares calls as if none had stated an amount.
	IgnoreAmounts bool

	// Release names the consumers that have no outside effect but their calls to this provider.
	Release []string
	// Explained are the IDs in the export that belong to no held record.
	Explained map[string]bool
	// Explain gets the IDs of a held record before that is completed, and keeps them for Explained of later runs. An error stops the run. Optional.
	Explain func(ids []string) error

	// Progress is called after every 100,000 records. Optional.
	Progress func(compared int)
}

// Arguments implements [Action]. The files of --export and --explained are left to the operator.
func (a Reconcile) Arguments() []string {
	return commandLine{"reconcile", "--provider", a.Provider}.on("--apply", !a.Finish).on("--finish", a.Finish).
		duration("--since", a.Since).instant("--until", a.Until).
		on("--ignore-amounts", a.IgnoreAmounts).text("--release", strings.Join(a.Release, ","))
}

// Plan only compares.
func (a Reconcile) Plan(ctx context.Context, st *roles.Store) (compare.Result, error) {
	return a.run(ctx, st, true)
}

// Do compares, and applies what is proven. An Until in the future is a [RefusedError]; see also [compare.Run].
func (a Reconcile) Do(ctx context.Context, st *roles.Store) (compare.Result, error) {
	return a.run(ctx, st, false)
}

func (a Reconcile) run(ctx context.Context, st *roles.Store, dry bool) (compare.Result, error) {
	if err := cmp.Or(needRole(st.Clock), needRole(st.RecordLister), needRole(st.Resolver)); err != nil {
		return compare.Result{}, err
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return compare.Result{}, err
	}
	if a.Until.After(now) {
		return compare.Result{}, mistaken(remarkf("--until is in the future: no data reach so far"))
	}
	return compare.Run(ctx, st, compare.Comparison{
		Export: a.Export, Provider: a.Provider, IgnoreAmounts: a.IgnoreAmounts,
		Since: now.Add(-cmp.Or(a.Since, DefaultReconcileSince)), Until: cmp.Or(a.Until, a.Saved, now), Sure: !a.Until.IsZero(),
	}, compare.Order{
		Who: a.Who, Why: a.Why, Dry: dry, Finish: a.Finish, HasSince: a.Since > 0, Release: a.Release, Explained: a.Explained, Explain: a.Explain, Progress: a.Progress,
	})
}
