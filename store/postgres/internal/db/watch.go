package db

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
)

// Watch is [lookout.Watch]. news is nil if callers may not share a connection.
func (d *DB) Watch(ctx context.Context, condition string, every time.Duration) (news <-chan struct{}, stop func()) {
	if d.sharing == nil {
		return nil, func() {}
	}
	return lookout.Watch(ctx, d.sharing.pool, d.In(condition), every)
}

// MayHold is [lookout.MayHold], for a caller to which Watch has given a channel.
func (d *DB) MayHold(ctx context.Context, condition string) bool {
	return lookout.MayHold(ctx, d.sharing.pool, d.In(condition))
}
