package repair

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// DefaultReconcileSince is how far [Reconcile] looks back.
const DefaultReconcileSince = 7 * 24 * time.Hour

// Reconcile compares records with a provider's export, and completes those that the export proves. After a restore, it also releases
// the records that provably had no effect, and turns back the sagas that were refunded.
//
// Package compare adds the export and carries it out, so that no service links that code.
type Reconcile struct {
	Order
	// Provider is the name of the provider's profile. Required.
	Provider string
	// Since is how far back the export reaches, and Until where its data end. Nothing is released without both.
	Since time.Duration
	Until time.Time
	// Finish completes no record. It lets the handlers of the proven ones run again, or else marks those as paid and not booked.
	Finish bool
	// IgnoreAmounts compares calls as if none had stated an amount.
	IgnoreAmounts bool
	// Release names the consumers that have no outside effect but their calls to this provider.
	Release []string
}

// Arguments implements [Action]. The files of --export and --explained are left to the operator.
func (a Reconcile) Arguments() []string {
	return commandLine{"reconcile", "--provider", a.Provider}.on("--apply", !a.Finish).on("--finish", a.Finish).
		duration("--since", a.Since).instant("--until", a.Until).
		on("--ignore-amounts", a.IgnoreAmounts).text("--release", strings.Join(a.Release, ","))
}

// Check returns the store's time, unless the store lacks a role. An Until in the future is a [RefusedError].
func (a Reconcile) Check(ctx context.Context, st *roles.Store) (now time.Time, err error) {
	if err := cmp.Or(needRole(st.Clock), needRole(st.RecordLister), needRole(st.Resolver)); err != nil {
		return now, err
	}
	if now, err = st.Clock.Now(ctx); err == nil && a.Until.After(now) {
		err = mistaken(remarkf("--until is in the future: no data reach so far"))
	}
	return now, err
}
