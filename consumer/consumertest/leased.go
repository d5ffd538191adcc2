package consumertest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// LeasedStore is the store that [NewLeased] needs. Packages store/postgres and store/memory implement it.
type LeasedStore interface {
	Store
	store.Records
	store.ProviderCalls
}

// NewLeased is like [New], for a handler of consumer.NewLeased, whose effect is outside the database. to is
// the provider that it calls. If to is nil, the test supplies its own fake, and call faults are
// unavailable. After a crash the lease expires immediately.
func NewLeased[H Handler](t testing.TB, st LeasedStore, config consumer.LeasedConfig, to *Provider, handler H) *Harness {
	t.Helper()
	config.Name = ownName(config.Name)
	return newLeased(t, st, config, to, handlerOf(handler), func(*consumer.Leased) {})
}

func newLeased(t testing.TB, st LeasedStore, config consumer.LeasedConfig, to *Provider, handler message.HandlerFunc, join func(*consumer.Leased)) *Harness {
	t.Helper()
	h := &Harness{t: t, store: st, roles: roles.Of(st), config: forTests(config.Config), recovery: &config.Recovery, provider: to, handler: handler}
	h.start = func(changed consumer.Config, life *process) (message.HandlerMiddleware, error) {
		config := config
		config.Config = changed
		view := records{LeasedStore: st, of: life}
		view.Carrier = h.rolesThrough(view)
		l, err := consumer.NewLeased(view, config)
		if err != nil {
			return nil, err
		}
		join(l)
		return l.Middleware, nil
	}
	return h.checked()
}

// records is a leased process's view of the store. A dead process can't reach the store.
type records struct {
	LeasedStore
	roles.Carrier
	of *process
}

// ownership is the lease that a process has had last.
type ownership struct {
	lease store.RecordLease
	of    store.Records
}

// loseLease lets the lease of a dead process run out, if it has one.
func (p *process) loseLease() error {
	lease, of, ctx := p.owned.lease, p.owned.of, context.Background()
	if of == nil || of.Extend(ctx, lease, time.Microsecond) != nil { // it has ended before
		return nil
	}
	for {
		held, err := of.Find(ctx, lease.ClaimID, "")
		if err != nil {
			return fmt.Errorf("wait for the end of the lease: %w", err)
		}
		if held == nil || !held.Record.LockedUntil.After(held.Now) {
			return nil
		}
	}
}

// took notes a lease.
func (r records) took(lease store.RecordLease, err error) (store.RecordLease, error) {
	if err == nil && !lease.ClaimID.IsZero() {
		r.of.owned = ownership{lease, r.LeasedStore}
	}
	return lease, err
}

// Take takes a record; see [store.Records].
func (r records) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	lease, held, err := r.LeasedStore.Take(ctx, claim)
	if held != nil && held.Record.Status == dedup.Processing && held.Record.LockedUntil.After(held.Now) {
		r.of.arrive()
	}
	lease, err = r.took(lease, err)
	return lease, held, err
}

// Reclaim takes a record over; see [store.Records].
func (r records) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return r.took(r.LeasedStore.Reclaim(ctx, claim, seen))
}

// Renew opens the next generation; see [store.Records].
func (r records) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return r.took(r.LeasedStore.Renew(ctx, claim, seen))
}

// Extend moves the end of a lease; see [store.Records].
func (r records) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	r.of.live()
	return r.LeasedStore.Extend(ctx, lease, length)
}

// ReleaseRecord gives a lease up; see [store.Records].
func (r records) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	r.of.live()
	return r.LeasedStore.ReleaseRecord(ctx, lease, ended)
}

// SettleRecord makes a record terminal; see [store.Records].
func (r records) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	r.of.live()
	if r.of.has(CrashBeforeCommit) {
		r.of.die()
	}
	return r.of.committed(r.LeasedStore.SettleRecord(ctx, lease, ending, write))
}

// Calls returns the calls of a claim; see [store.ProviderCalls].
func (r records) Calls(ctx context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	r.of.live()
	return r.LeasedStore.Calls(ctx, id)
}

// OpenCall notes a call before it is made; see [store.ProviderCalls].
func (r records) OpenCall(ctx context.Context, lease store.RecordLease, call provider.Call) (key string, err error) {
	r.of.live()
	return r.LeasedStore.OpenCall(ctx, lease, call)
}

// CloseCall records the outcome of a call; see [store.ProviderCalls].
func (r records) CloseCall(ctx context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	r.of.live()
	return r.LeasedStore.CloseCall(ctx, lease, call, outcome)
}
