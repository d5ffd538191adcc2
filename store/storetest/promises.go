package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// A consumer looks for store.Appender and store.Forgetting in the value that it is given, so these facts use those of
// Inbox. Outbox and Sweeping have the same methods, but may be other values, or missing.

func sending() []fact {
	return []fact{
		{"a message is taken only inside an open unit, and only if it is valid", withUnits | withAppender, func(t *testing.T, b bench) {
			role := b.Inbox.(store.Appender)
			require.ErrorIs(t, role.Append(t.Context(), note("a", "1")), store.ErrNoTx)
			unit := b.take(claimOf(t, "1"))
			ctx := unit.Context(t.Context())
			require.ErrorIs(t, role.Append(ctx, store.Message{}), store.ErrMessage)
			require.NoError(t, role.Append(ctx, note("a", "1")))
			require.NoError(t, unit.Commit(t.Context()))
			require.ErrorIs(t, role.Append(ctx, note("a", "2")), store.ErrTxClosed)
		}},
		{"a message reaches the outbox if and only if its unit commits", withUnits | withAppender | withOutbox, func(t *testing.T, b bench) {
			role, reader := b.Inbox.(store.Appender), b.reader()
			unit := b.take(claimOf(t, "1"))
			require.NoError(t, role.Append(unit.Context(t.Context()), note("a", "undone")))
			require.NoError(t, unit.Rollback(t.Context()))
			unit = b.take(claimOf(t, "2"))
			require.NoError(t, role.Append(unit.Context(t.Context()), note("a", "done")))
			require.NoError(t, unit.Commit(t.Context()))
			require.Equal(t, []string{"done"}, reader.payloads())
		}},
	}
}

// cutoff is the time up to which a consumer is told that billing's claims are deleted.
func (b bench) cutoff(ctx context.Context) time.Time {
	b.t.Helper()
	until, err := b.Inbox.(store.Forgetting).Forgotten(ctx, billing)
	require.NoError(b.t, err)
	return until
}

// keptAsLong expects that the cutoff is not within billing's retention.
func (b bench) keptAsLong(ctx context.Context) {
	b.t.Helper()
	now, err := b.Inbox.Now(b.t.Context())
	require.NoError(b.t, err)
	require.False(b.t, b.cutoff(ctx).After(now.Add(time.Minute-billing.Retention)), "Forgotten is within the retention")
}

func forgetting() []fact {
	return []fact{
		{"no claim counts as forgotten within its retention", withUnits | withForgetting, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "1")
			b.keptAsLong(t.Context())
			b.keptAsLong(b.take(claimOf(t, "2")).Context(t.Context()))
		}},
		{"the unit that takes a swept claim again sees that it was forgotten", withUnits | withForgetting | withSweeping | withWatched, func(t *testing.T, b bench) {
			claim := claimOf(t, "1")
			taken, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			b.finish(claim, "1")
			b.advance(billing.Retention + time.Hour)
			b.report(1, 0)
			require.EqualValues(t, 1, b.sweep(store.SweepClaims))
			require.True(t, b.cutoff(b.take(claim).Context(t.Context())).After(taken), "Forgotten is before a claim that is gone")
		}},
	}
}

func forgettingRecords() []fact {
	return []fact{
		{"no record counts as forgotten within its retention", withRecords | withForgetting, func(t *testing.T, b bench) {
			b.answered("1", store.Ending{})
			b.keptAsLong(t.Context())
		}},
	}
}
