package consumer

import (
	"context"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/store"
)

// calls records a leased handler's provider calls in the store.
type calls struct {
	store store.ProviderCalls
	lease store.RecordLease
}

// Open records a call before it is made; see [provider.Ledger].
func (c calls) Open(ctx context.Context, call provider.Call) (key string, err error) {
	key, err = c.store.OpenCall(ctx, c.lease, call)
	failpoint.Hit(failpoint.ProviderKeyKept)
	return key, err
}

// Close records the outcome of a call; see [provider.Ledger].
func (c calls) Close(ctx context.Context, call provider.Call, outcome provider.Outcome) error {
	failpoint.Hit(failpoint.ProviderAnswered)
	return c.store.CloseCall(ctx, c.lease, call, outcome)
}

// Entry returns the stored entry of a call; see [provider.History].
func (c calls) Entry(ctx context.Context, call provider.Call) (provider.Entry, error) {
	all, err := c.store.Calls(ctx, c.lease.ClaimID)
	for _, one := range callsOf(all, c.lease.Generation) {
		if one.Provider == call.Provider && one.Step == call.Step && one.Operation == call.Operation {
			return one.Entry, err
		}
	}
	return provider.Entry{}, err
}

// Entries returns the stored entries of a step's calls; see [provider.Inventory].
func (c calls) Entries(ctx context.Context, name, step string) (map[string]provider.Entry, error) {
	all, err := c.store.Calls(ctx, c.lease.ClaimID)
	entries := make(map[string]provider.Entry)
	for _, one := range callsOf(all, c.lease.Generation) {
		if one.Provider == name && one.Step == step {
			entries[one.Operation] = one.Entry
		}
	}
	return entries, err
}

// evidence is what a failed run knows about effects outside the database.
type evidence struct {
	// fresh means that no earlier run of this generation can have had an effect.
	fresh bool
	// unsettled means that the run may have had one itself, although its error denies it.
	unsettled bool
	// asked reports whether the run repeated a call, and so knows its outcome.
	asked func(made store.MadeCall) bool
}

// evidenceOf returns the evidence of the run that received ctx.
func evidenceOf(ctx context.Context, fresh bool) evidence {
	return evidence{fresh: fresh, unsettled: provider.Unsettled(ctx), asked: func(made store.MadeCall) bool {
		return provider.Called(ctx, made.Provider, made.Step, made.Operation)
	}}
}

// knowsAll reports whether the outcome of every effect in all runs of this generation is known.
//
// Invariant: a run resolves an earlier run's call only by repeating it. It may have failed before that call.
func (l *Leased) knowsAll(ctx context.Context, o *owned, seen evidence) bool {
	if seen.unsettled {
		return false
	}
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	all, err := l.store.Calls(asking, o.lease.ClaimID)
	if err != nil {
		return false
	}
	made := callsOf(all, o.lease.Generation)
	for _, one := range made {
		fate := one.Fate()
		if !fate.Settled() || !seen.fresh && !fate.Harmless() && !seen.asked(one) {
			return false
		}
	}
	return seen.fresh || len(made) > 0
}

// callsOf are the calls of one generation.
func callsOf(made []store.MadeCall, generation int) (of []store.MadeCall) {
	for _, one := range made {
		if one.Generation == generation {
			of = append(of, one)
		}
	}
	return of
}
