// Package restore has what consumers, sagas and jobs share to be safe after a backup was restored: when an intent came
// into being, up to when records may be missing, and keys that don't depend on what was lost.
package restore

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

type (
	originKey  struct{}
	lastingKey struct{}
)

// WithOrigin returns a context whose work can't have begun before at.
func WithOrigin(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, originKey{}, at)
}

// Origin returns the time of [WithOrigin], or zero.
func Origin(ctx context.Context) time.Time {
	at, _ := ctx.Value(originKey{}).(time.Time)
	return at
}

// WithLastingID returns a context in which the provider keys of key are derived from id.
//
// The keys of a saga's records name the time at which the instance began, and a lost instance begins again later. They
// can't change, since processes of every release must find the same record. A provider key can: the stored one counts.
func WithLastingID(ctx context.Context, key dedup.Key, id string) context.Context {
	key, _ = key.Canonical() // an invalid one makes no call
	return context.WithValue(ctx, lastingKey{}, [2]string{key.ID, id})
}

// LastingKey returns the key from which the provider keys of a canonical key are derived.
func LastingKey(ctx context.Context, key dedup.Key) dedup.Key {
	if ids, has := ctx.Value(lastingKey{}).([2]string); has && ids[0] == key.ID {
		key.ID = ids[1]
	}
	return key
}
