package postgres_test

import (
	"context"
	"testing"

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
