package postgres_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Programs tell the server in such hooks whose rows a handler may see.
func TestCommitAndBegin_LeavesNoHookOfThePoolOut(t *testing.T) {
	t.Parallel()
	for name, hook := range map[string]func(*pgxpool.Config){
		"PrepareConn": func(config *pgxpool.Config) {
			config.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) { return true, nil }
		},
		"BeforeAcquire": func(config *pgxpool.Config) {
			//lint:ignore SA1019 programs may still use it
			config.BeforeAcquire = func(context.Context, *pgx.Conn) bool { return true }
		},
		"AfterRelease": func(config *pgxpool.Config) { config.AfterRelease = func(*pgx.Conn) bool { return true } },
		"none":         nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := connect(t, db, func(config *pgxpool.Config) {
				config.MaxConns = 4
				if hook != nil {
					hook(config)
				}
			})
			unit := begin(t, st, claimOf(t, dedup.Key{ID: "1"}))
			next, err := unit.(store.Onward).CommitAndBegin(t.Context(), claimOf(t, dedup.Key{ID: "2"}))
			require.NoError(t, err)
			if next != nil {
				require.NoError(t, next.Rollback(t.Context()))
			}
			require.Equal(t, hook == nil, next != nil, "else it asks the pool for a connection")
		})
	}
}

// After many new claims, the one that goes with a COMMIT is a plain INSERT, which a duplicate makes fail.
func TestCommitAndBegin_KnowsADuplicateAfterManyNewClaims(t *testing.T) {
	t.Parallel()
	for name, taken := range map[string]func(store.Unit, context.Context) error{
		"committed": store.Unit.Commit,
		"in flight": func(store.Unit, context.Context) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, db := t.Context(), setup(t)
			st := connect(t, db, func(config *pgxpool.Config) { config.MaxConns = 4 })
			claims := claimsOf(t, 2003)
			rival := begin(t, open(t, db), claims[2])
			defer func() { require.NoError(t, rival.Rollback(ctx)) }()
			require.NoError(t, taken(rival, ctx))
			for some := range slices.Chunk(claims[3:], 250) {
				require.NoError(t, beginAll(t, st, some).Commit(ctx))
			}

			next, err := begin(t, st, claims[0]).(store.Onward).CommitAndBegin(ctx, claims[1])
			require.NoError(t, err)
			require.NotNil(t, next)
			var plain bool
			require.NoError(t, db.Pool.QueryRow(ctx, `
				SELECT EXISTS (SELECT FROM pg_stat_activity WHERE state = 'idle in transaction' AND strpos(query, $1) > 0 AND query NOT LIKE '%CONFLICT%')`,
				db.Schema).Scan(&plain))
			require.True(t, plain)

			next, err = next.(store.Onward).CommitAndBegin(ctx, claims[2])
			require.NoError(t, err, "the COMMIT before it stands")
			require.Nil(t, next)
			for _, claim := range claims[:3] {
				unit, held, err := st.Begin(ctx, claim)
				require.NoError(t, err)
				require.Nil(t, unit)
				require.Equal(t, name == "committed" || claim != claims[2], held.Record.Status == dedup.Completed)
			}
		})
	}
}

// The claim that goes with a COMMIT does not ask why it is not its turn.
func TestCommitAndBegin_LeavesAClaimThatIsBehindOrWasDropped(t *testing.T) {
	t.Parallel()
	for name, earlier := range map[string]int{"at first": 0, "after many new claims": 2000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, db := t.Context(), setup(t)
			st, other := connect(t, db, func(config *pgxpool.Config) { config.MaxConns = 4 }), open(t, db)
			claims := claimsOf(t, 6+earlier)
			for some := range slices.Chunk(claims[6:], 250) {
				require.NoError(t, beginAll(t, st, some).Commit(ctx))
			}
			free, behind, dropped := claims[0], claims[1], claims[2]
			free.Lane[0], behind.Lane[0], dropped.Lane[0] = 1, 2, 3
			for _, claim := range []store.Claim{{ID: dedup.ClaimID{9}, Lane: behind.Lane}, dropped} {
				_, err := other.Defer(ctx, store.Deferred{ID: claim.Lane, Lane: claim.Lane, Consumer: billing, ClaimID: claim.ID, Topic: "orders"}, time.Hour)
				require.NoError(t, err)
			}
			_, err := other.Erase(ctx, store.ErasureOrder{Place: "inbox_deferred", Key: []string{dedup.ClaimID(dropped.Lane).String()}, Who: "operator", Why: "a test"})
			require.NoError(t, err)

			for i, one := range []struct {
				claim store.Claim
				turn  store.Turn
			}{{free, store.Turn{}}, {behind, store.Turn{Behind: true}}, {dropped, store.Turn{Stale: true}}} {
				next, err := begin(t, st, claims[3+i]).(store.Onward).CommitAndBegin(ctx, one.claim)
				require.NoError(t, err)
				if require.Equal(t, one.turn == store.Turn{}, next != nil); next == nil {
					next = begin(t, st, one.claim)
				}
				require.Equal(t, one.turn, next.(store.Turns).Turn(0))
				require.NoError(t, next.Rollback(ctx))
			}
		})
	}
}
