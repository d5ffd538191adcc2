package restore

import (
	"cmp"
	"context"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

type (
	originKey  struct{}
	lastingKey struct{}
)

// origin is when the first cause of some work came into being.
type origin struct {
	at time.Time
	// passedOn means that the work's messages say so, as they must around a restore.
	passedOn bool
}

// WithOrigin returns a context whose work can't have begun before at.
func WithOrigin(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, originKey{}, origin{at: at})
}

// PassOn is [WithOrigin] for work whose messages are to be dated by [Date].
func PassOn(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, originKey{}, origin{at, true})
}

// IsPassedOn reports whether ctx comes from [PassOn].
func IsPassedOn(ctx context.Context) bool {
	of, _ := ctx.Value(originKey{}).(origin)
	return of.passedOn
}

// Date returns the headers of a message that is sent in ctx, with its origin if that is to be passed on. A delay makes the message that
// much younger, since nothing could act on it earlier. It may change its argument.
func Date(ctx context.Context, into map[string]string, delay time.Duration) map[string]string {
	if of, _ := ctx.Value(originKey{}).(origin); of.passedOn {
		return Dated(into, of.at.Add(delay))
	}
	return into
}

// Dated returns the headers of a message with an origin. It may change its argument.
func Dated(into map[string]string, at time.Time) map[string]string {
	if into == nil {
		into = make(map[string]string, 1)
	}
	into[headers.Origin] = at.UTC().Format(time.RFC3339Nano)
	return into
}

// DateOf returns the origin in the headers of a message, or zero.
func DateOf(from map[string]string) (at time.Time) {
	if text := from[headers.Origin]; text != "" {
		at, _ = time.Parse(time.RFC3339Nano, text) // zero is the safe reading of a broken one
	}
	return at
}

// Origin returns the time of [WithOrigin], or zero.
func Origin(ctx context.Context) time.Time {
	of, _ := ctx.Value(originKey{}).(origin)
	return of.at
}

// usualWindow stands for the window of a provider that publishes none.
const usualWindow = 30 * 24 * time.Hour

type lasting struct {
	own, id   string
	retention time.Duration
}

// WithLastingID returns a context in which the provider keys of key are derived from id. retention is that of its saga.
//
// The keys of a saga's records name the time at which the instance began, and a lost instance begins again later. They
// can't change, since processes of every release must find the same record. A provider key can: the stored one counts.
func WithLastingID(ctx context.Context, key dedup.Key, id string, retention time.Duration) context.Context {
	key, _ = key.Canonical() // an invalid one makes no call
	return context.WithValue(ctx, lastingKey{}, lasting{key.ID, id, retention})
}

// LastingKey returns the key from which the provider keys of a canonical key are derived. That is the key itself if the
// provider's window outlasts the instance: the provider would take the payment of the next instance for a repeat.
func LastingKey(ctx context.Context, key dedup.Key, window time.Duration) dedup.Key {
	if of, has := ctx.Value(lastingKey{}).(lasting); has && of.own == key.ID && of.retention >= cmp.Or(window, usualWindow) {
		key.ID = of.id
	}
	return key
}
