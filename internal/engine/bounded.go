package engine

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// A delivery's context has no deadline. A question on a connection that has gone silent would hold it up for ever, while other
// connections work. So each gets the time of a claim.

func (c *Core) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, c.config.HandlerTimeout+c.config.Wait, errBeginTimeout)
}

// within bounds a question with one argument.
func within[A, R any](c *Core, ask func(context.Context, A) (R, error)) func(context.Context, A) (R, error) {
	return func(ctx context.Context, about A) (R, error) {
		ctx, cancel := c.bounded(ctx)
		defer cancel()
		return ask(ctx, about)
	}
}

// boundedRecords bounds what a leased consumer asks beside its claims and settlements.
type boundedRecords struct {
	LeasedStore
	of *Core
}

func (b boundedRecords) Calls(ctx context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	return within(b.of, b.LeasedStore.Calls)(ctx, id)
}

func (b boundedRecords) Find(ctx context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	ctx, cancel := b.of.bounded(ctx)
	defer cancel()
	return b.LeasedStore.Find(ctx, id, scope)
}

func (b boundedRecords) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	ctx, cancel := b.of.bounded(ctx)
	defer cancel()
	return b.LeasedStore.Renew(ctx, claim, seen)
}

func (b boundedRecords) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	ctx, cancel := b.of.bounded(ctx)
	defer cancel()
	return b.LeasedStore.Reclaim(ctx, claim, seen)
}
