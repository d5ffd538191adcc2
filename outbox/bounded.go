package outbox

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// bounded limits the store calls that leased work depends on to the duration of a lease. A call that
// takes longer ends the relay's session, which drops an unresponsive connection.
type bounded struct {
	store.Outbox
	holdups store.HoldupReader
	limit   time.Duration
	// turn is nil unless the calls take turns. It has a value while one runs.
	turn chan struct{}
}

// enter returns the context of a call, when it may begin or has run out of time.
func (b bounded) enter(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	if b.turn == nil {
		return ctx, cancel
	}
	select {
	case b.turn <- struct{}{}:
		return ctx, func() { <-b.turn; cancel() }
	case <-ctx.Done():
		return ctx, cancel
	}
}

func (b bounded) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Lease(ctx, request)
}

func (b bounded) Release(ctx context.Context, cursor store.Cursor) error {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Release(ctx, cursor)
}

func (b bounded) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Open(ctx, beginnings)
}

func (b bounded) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Read(ctx, cursors, limit)
}

func (b bounded) Save(ctx context.Context, cursor store.Cursor) error {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Save(ctx, cursor)
}

func (b bounded) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.SaveAndRead(ctx, cursor, limit)
}

func (b bounded) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Park(ctx, cursor, parked)
}

func (b bounded) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.holdups.ReadHoldup(ctx, bucket, limit, except)
}

func (b bounded) Settle(ctx context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	ctx, cancel := b.enter(ctx)
	defer cancel()
	return b.Outbox.Settle(ctx, cursor, outcomes)
}
