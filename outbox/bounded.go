package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
)

// bounded limits the store calls that leased work depends on to the duration of a lease. A call that
// takes longer ends the relay's session, which drops an unresponsive connection.
type bounded struct {
	store.Outbox
	limit time.Duration
}

func (b bounded) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Lease(ctx, request)
}

func (b bounded) Release(ctx context.Context, cursor store.Cursor) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Release(ctx, cursor)
}

func (b bounded) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Open(ctx, beginnings)
}

func (b bounded) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Read(ctx, cursors, limit)
}

func (b bounded) Save(ctx context.Context, cursor store.Cursor) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Save(ctx, cursor)
}

func (b bounded) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.SaveAndRead(ctx, cursor, limit)
}

func (b bounded) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Park(ctx, cursor, parked)
}

// ReadHoldup calls the store's ReadHoldup, or falls back to Parked, which returns one message per key.
func (b bounded) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	if reader, is := b.Outbox.(store.HoldupReader); is {
		return reader.ReadHoldup(ctx, bucket, limit, except)
	}
	for atOnce := parkedAtOnce; ; atOnce *= 4 {
		held, err := b.Outbox.Parked(ctx, bucket, atOnce)
		all := len(held.Due) < atOnce
		held.Due = slices.DeleteFunc(held.Due, func(one store.Parked) bool { return slices.Contains(except, one.Topic) })
		if all || len(held.Due) > 0 || err != nil {
			return held, err
		}
	}
}

func (b bounded) Settle(ctx context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	ctx, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	return b.Outbox.Settle(ctx, cursor, outcomes)
}
