package postgres_test

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// These are the parts of a [cast] that only a reader, an operator or an eraser may play.

func (c cast) Trail(ctx context.Context, which store.TrailQuery, limit int) ([]store.TrailEntry, error) {
	return c.reader.Trail(ctx, which, limit)
}

func (c cast) NoteReveal(ctx context.Context, reveal store.Reveal) error {
	return c.operator.NoteReveal(ctx, reveal)
}

func (c cast) RetireJob(ctx context.Context, name, who, why string) error {
	return c.operator.RetireJob(ctx, name, who, why)
}

func (c cast) RetryDeferred(ctx context.Context, order store.DeferralOrder) (int64, error) {
	return c.operator.RetryDeferred(ctx, order)
}

func (c cast) Places(ctx context.Context) ([]string, error) { return c.eraser.Places(ctx) }

func (c cast) Search(ctx context.Context, place string, after []string, see func(store.Content)) ([]string, error) {
	return c.eraser.Search(ctx, place, after, see)
}

func (c cast) Erase(ctx context.Context, order store.ErasureOrder) (bool, error) {
	return c.eraser.Erase(ctx, order)
}

func (c cast) NoteErasure(ctx context.Context, who, why, summary string) error {
	return c.eraser.NoteErasure(ctx, who, why, summary)
}

func (c cast) WatchOutbox(ctx context.Context, beyond store.Opening, every time.Duration) (<-chan struct{}, func()) {
	return c.relay.WatchOutbox(ctx, beyond, every)
}

func (c cast) ListenForAppends(ctx context.Context, heard func()) error {
	return c.relay.ListenForAppends(ctx, heard)
}
