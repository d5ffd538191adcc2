package storetest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func claiming() []fact {
	return []fact{
		{"a claim and its write are seen together after commit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "one")
			b.written()
			require.NoError(t, unit.Commit(t.Context()))
			b.written("one")
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "1")).Record.Status)
		}},
		{"a rolled back unit leaves neither claim nor write", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "one")
			require.NoError(t, unit.Rollback(t.Context()))
			b.written()
			b.finish(claimOf(t, "1"), "two")
			b.written("two")
		}},
		{"of many concurrent claims exactly one is taken", withUnits, oneOfMany},
		{"a claim in an open unit is in flight at once", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			held := b.meet(claimOf(t, "1"))
			require.Equal(t, dedup.Busy, dedup.Decide(held.Record, dedup.Fingerprint{}, held.Now))
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a claim that waits gets it when the owner rolls back", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			waiting := claimOf(t, "1")
			waiting.Wait = time.Minute
			var waited sync.WaitGroup
			waited.Go(func() {
				unit, held, err := b.Inbox.Begin(t.Context(), waiting)
				if err == nil && held == nil {
					err = unit.Commit(t.Context())
				}
				if err != nil || held != nil {
					t.Errorf("waiting claim: held %v, error %v", held, err)
				}
			})
			require.NoError(t, unit.Rollback(t.Context()))
			waited.Wait()
		}},
		{"a claim that waits finds the record when the owner commits", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			waiting := claimOf(t, "1")
			waiting.Wait = time.Minute
			var waited sync.WaitGroup
			waited.Go(func() {
				_, held, err := b.Inbox.Begin(t.Context(), waiting)
				if err != nil || held == nil || held.Record.Status != dedup.Completed {
					t.Errorf("waiting claim: held %v, error %v", held, err)
				}
			})
			require.NoError(t, unit.Commit(t.Context()))
			waited.Wait()
		}},
		{"a claim that waited in vain is in flight", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			waiting := claimOf(t, "1")
			waiting.Wait = 10 * time.Millisecond
			require.Equal(t, dedup.Processing, b.meet(waiting).Record.Status)
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "1")).Record.Status)
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a claim that does not wait answers at once beside one that waited for it", withUnits, func(t *testing.T, b bench) {
			owner := claimOf(t, "1")
			owner.Wait = time.Minute
			unit := b.take(owner)
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "1")).Record.Status)
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a held claim comes with its fingerprint and the store's time", withUnits, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			fingerprint, err := dedup.FingerprintFrom(append([]byte{1}, make([]byte, 32)...))
			require.NoError(t, err)
			claim.Fingerprint = fingerprint
			b.finish(claim, "one")
			held := b.meet(claimOf(t, "1"))
			require.True(t, held.Record.Fingerprint.Equal(fingerprint))
			require.False(t, held.Now.IsZero())
			require.False(t, held.Record.CompletedAt.After(held.Now))
		}},
		{"claims of other consumers are apart", withUnits, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "billing")
			other := store.Consumer{Name: "shipping", Retention: time.Hour}
			b.finish(claimFor(t, other, dedup.Key{Scope: dedup.Global, ID: "1"}), "shipping")
			b.written("billing", "shipping")
		}},
		{"a shadow claim blocks nothing and is no real claim", withUnits, func(t *testing.T, b bench) {
			shadow := claimFor(t, store.Consumer{Name: "billing", Retention: time.Hour, Shadow: true}, dedup.Key{Scope: dedup.Global, ID: "1"})
			b.finish(shadow, "first")
			unit, held, err := b.Inbox.Begin(t.Context(), shadow)
			require.NoError(t, err)
			require.Equal(t, dedup.Completed, held.Record.Status)
			b.write(unit, "second")
			require.NoError(t, unit.Commit(t.Context()))
			b.finish(claimOf(t, "1"), "real")
			b.written("first", "second", "real")
		}},
		{"a shadow claim in flight blocks nothing", withUnits, func(t *testing.T, b bench) {
			shadow := claimFor(t, store.Consumer{Name: "billing", Retention: time.Hour, Shadow: true}, dedup.Key{Scope: dedup.Global, ID: "1"})
			first := b.take(shadow)
			unit, held, err := b.Inbox.Begin(t.Context(), shadow)
			require.NoError(t, err)
			require.Equal(t, dedup.Processing, held.Record.Status)
			b.write(unit, "second")
			require.NoError(t, unit.Commit(t.Context()))
			require.NoError(t, first.Commit(t.Context()))
			b.written("second")
		}},
		{"a claim without an id or a consumer is refused", withUnits, func(t *testing.T, b bench) {
			_, _, err := b.Inbox.Begin(t.Context(), store.Claim{Consumer: billing})
			require.ErrorContains(t, err, "ID")
			nameless := claimOf(t, "1")
			nameless.Consumer.Name = ""
			_, _, err = b.Inbox.Begin(t.Context(), nameless)
			require.ErrorContains(t, err, "Name")
		}},
	}
}

func oneOfMany(t *testing.T, b bench) {
	const claimants, keys = 50, 4
	claims := make([]store.Claim, keys)
	for i := range claims {
		claims[i] = claimOf(t, string(rune('a'+i)))
	}
	var taken [keys]atomic.Int64
	var team sync.WaitGroup
	for range claimants {
		team.Go(func() {
			for i, claim := range claims {
				for { // a claim in flight is asked for again, as a broker delivers again
					unit, held, err := b.Inbox.Begin(t.Context(), claim)
					if err != nil {
						t.Errorf("begin: %v", err)
						return
					}
					if held != nil && held.Record.Status == dedup.Completed {
						break
					}
					if held != nil {
						continue
					}
					taken[i].Add(1)
					if err := b.Write(unit.Context(context.WithoutCancel(t.Context())), claim.ID.String()); err != nil {
						t.Errorf("write: %v", err)
					}
					if err := unit.Commit(t.Context()); err != nil {
						t.Errorf("commit: %v", err)
					}
					break
				}
			}
		})
	}
	team.Wait()
	var written []string
	for i := range claims {
		require.EqualValues(t, 1, taken[i].Load())
		written = append(written, claims[i].ID.String())
	}
	b.written(written...)
}

func claimingAlso() []fact {
	return []fact{
		{"a further claim is committed with its unit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(unit, claimOf(t, "do")))
			require.Equal(t, dedup.Processing, b.meet(claimOf(t, "do")).Record.Status)
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "do")).Record.Status)
		}},
		{"a further claim is undone with its unit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(unit, claimOf(t, "do")))
			require.NoError(t, unit.Rollback(t.Context()))
			aborted := b.take(claimOf(t, "undo"))
			require.Nil(t, b.also(aborted, claimOf(t, "do")))
			require.NoError(t, b.Abort(aborted.Context(t.Context())))
			require.ErrorIs(t, aborted.Commit(t.Context()), store.ErrAborted)
			b.finish(claimOf(t, "do"), "done")
			b.written("done")
		}},
		{"a further claim that is held is said to be, and the unit goes on", withUnits, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "do"), "done")
			unit := b.take(claimOf(t, "undo"))
			require.Equal(t, dedup.Completed, b.also(unit, claimOf(t, "do")).Record.Status)
			b.write(unit, "undone")
			require.NoError(t, unit.Commit(t.Context()))
			b.written("done", "undone")
		}},
		{"a further claim in flight is said to be at once, and the unit goes on", withUnits, func(t *testing.T, b bench) {
			action, first, second := b.take(claimOf(t, "do")), b.take(claimOf(t, "undo")), b.take(claimOf(t, "undo again"))
			require.Equal(t, dedup.Processing, b.also(first, claimOf(t, "do")).Record.Status)
			require.NoError(t, action.Rollback(t.Context()))
			require.Nil(t, b.also(first, claimOf(t, "do")))
			require.Equal(t, dedup.Processing, b.also(second, claimOf(t, "do")).Record.Status)
			b.write(first, "first")
			b.write(second, "second")
			require.NoError(t, first.Commit(t.Context()))
			seen := dedup.Completed
			if b.Conflicts {
				seen = dedup.Processing // its snapshot lacks the effect
			}
			require.Equal(t, seen, b.also(second, claimOf(t, "do")).Record.Status)
			require.NoError(t, second.Commit(t.Context()))
			b.written("first", "second")
		}},
		{"a unit that has a further claim gets it again, but not its own", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "undo"))
			for range 2 {
				require.Nil(t, b.also(unit, claimOf(t, "do")))
				require.Nil(t, b.also(unit, claimOf(t, "do more")))
			}
			_, err := b.Inbox.ClaimAlso(unit.Context(t.Context()), claimOf(t, "undo"))
			require.ErrorIs(t, err, store.ErrOwnClaim)
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "do")).Record.Status)
		}},
		{"a further claim may have a stable time", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, age := range []time.Duration{0, 40 * day} {
				do := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "do", At: now.Add(-age)})
				unit := b.take(claimOf(t, "undo "+age.String()))
				require.Nil(t, b.also(unit, do))
				require.Equal(t, dedup.Processing, b.meet(do).Record.Status)
				require.NoError(t, unit.Commit(t.Context()))
				require.Equal(t, dedup.Completed, b.meet(do).Record.Status)
			}
			future := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "do", At: now.Add(2 * day)})
			unit := b.take(claimOf(t, "undo"))
			_, err = b.Inbox.ClaimAlso(unit.Context(t.Context()), future)
			require.ErrorIs(t, err, store.ErrFutureTime)
			require.NoError(t, unit.Commit(t.Context()))
		}},
		{"a further claim needs an open unit", withUnits, func(t *testing.T, b bench) {
			_, err := b.Inbox.ClaimAlso(t.Context(), claimOf(t, "do"))
			require.ErrorIs(t, err, store.ErrNoTx)
			unit := b.take(claimOf(t, "undo"))
			ctx := unit.Context(t.Context())
			require.NoError(t, unit.Commit(t.Context()))
			_, err = b.Inbox.ClaimAlso(ctx, claimOf(t, "do"))
			require.ErrorIs(t, err, store.ErrTxClosed)
		}},
	}
}

// also takes a further claim in an open unit.
func (b bench) also(unit store.Unit, claim store.Claim) *store.Held {
	b.t.Helper()
	held, err := b.Inbox.ClaimAlso(unit.Context(b.t.Context()), claim)
	require.NoError(b.t, err)
	return held
}

const day = 24 * time.Hour

func stableTime() []fact {
	return []fact{
		{"an intent is claimed once whatever its age", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, age := range []time.Duration{
				-23 * time.Hour, -time.Second, 0, time.Hour, day, 30 * day, 31*day - time.Minute, 31*day + time.Minute,
				62*day - time.Minute, 62*day + time.Minute, 64 * day, 65 * day, 20 * 365 * day,
			} {
				claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Add(-age)})
				b.finish(claim, age.String())
				require.Equal(t, dedup.Completed, b.meet(claim).Record.Status, "age %v", age)
			}
		}},
		{"intents with the same key and another time are two", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			b.finish(claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now}), "one")
			b.finish(claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Add(-time.Second)}), "two")
			b.written("one", "two")
		}},
		{"a time of more than a day ahead is refused", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "1", At: now.Add(25 * time.Hour)})
			unit, held, err := b.Inbox.Begin(t.Context(), claim)
			require.ErrorIs(t, err, store.ErrFutureTime)
			require.NotErrorIs(t, err, store.ErrUnavailable, "it is the sender's fault")
			require.Nil(t, unit)
			require.Nil(t, held)
		}},
		{"a claim with a stable time is in flight like any other", withUnits, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, wait := range []time.Duration{0, 10 * time.Millisecond} {
				claim := claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: wait.String(), At: now})
				unit := b.take(claim)
				second := claim
				second.Wait = wait
				require.Equal(t, dedup.Processing, b.meet(second).Record.Status)
				require.NoError(t, unit.Commit(t.Context()))
				require.Equal(t, dedup.Completed, b.meet(second).Record.Status)
			}
		}},
	}
}

func committing() []fact {
	return []fact{
		{"an aborted transaction is never a success", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "one")
			require.NoError(t, b.Abort(unit.Context(t.Context())))
			require.ErrorIs(t, unit.Commit(t.Context()), store.ErrAborted)
			b.written()
			b.finish(claimOf(t, "1"), "again")
			b.written("again")
		}},
		{"the transaction is closed after commit", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			ctx := unit.Context(t.Context())
			require.NoError(t, unit.Commit(t.Context()))
			require.Error(t, b.Write(ctx, "late"))
			require.Error(t, unit.Commit(t.Context()), "a second commit is an error")
			require.NoError(t, unit.Rollback(t.Context()), "a rollback after it does nothing")
			b.written()
		}},
		{"the transaction is closed after rollback", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			ctx := unit.Context(t.Context())
			require.NoError(t, unit.Rollback(t.Context()))
			require.Error(t, b.Write(ctx, "late"))
			require.Error(t, unit.Commit(t.Context()))
			b.written()
		}},
		{"commit runs to its end when the caller's context is cancelled", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "one")
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			require.NoError(t, unit.Commit(ctx))
			b.written("one")
		}},
		{"rollback runs to its end when the caller's context is cancelled", withUnits, func(t *testing.T, b bench) {
			unit := b.take(claimOf(t, "1"))
			b.write(unit, "one")
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			require.NoError(t, unit.Rollback(ctx))
			b.finish(claimOf(t, "1"), "two")
			b.written("two")
		}},
		{"a write outside a unit is refused", withWrites, func(t *testing.T, b bench) {
			require.ErrorIs(t, b.Write(t.Context(), "stray"), store.ErrNoTx)
		}},
	}
}
