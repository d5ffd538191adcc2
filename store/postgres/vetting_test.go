package postgres_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// connected returns both kinds of store on one pool, which is db's as change leaves it.
func connected(t *testing.T, db *pgtest.DB, change func(*pgxpool.Config)) map[string]leasing {
	t.Helper()
	config := db.Pool.Config()
	change(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	onPgx, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	standard := stdlib.OpenDBFromPool(pool)
	t.Cleanup(func() { require.NoError(t, standard.Close()) })
	onSQL, err := postgres.NewSQL(standard, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return map[string]leasing{"pgx": onPgx, "database/sql": onSQL}
}

type leasing interface {
	store.Inbox
	store.Records
}

// miscounting says that a row was inserted where none was, as Citus does.
type miscounting struct{ net.Conn }

func (c miscounting) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	copy(b, bytes.ReplaceAll(b[:n], []byte("INSERT 0 0\x00"), []byte("INSERT 0 1\x00")))
	return n, err
}

func TestClaim_IsTakenWhenARowComesBackWhateverTheServerCounts(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"with the session's limit": "30s", "with a limit of its own": "0"} {
		db := setup(t)
		for kind, st := range connected(t, db, func(config *pgxpool.Config) {
			config.ConnConfig.RuntimeParams["idle_in_transaction_session_timeout"] = limit
			dial := config.ConnConfig.DialFunc
			config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				return miscounting{conn}, err
			}
		}) {
			t.Run(kind+", "+name, func(t *testing.T) {
				for i, at := range []time.Time{{}, time.Now(), time.Now().Add(-40 * 24 * time.Hour)} {
					claim := claimOf(t, dedup.Key{ID: fmt.Sprint(kind, i), At: at})
					claim.IdleTimeout = 30 * time.Second
					require.NoError(t, begin(t, st, claim).Commit(t.Context()))
					for _, claim.Wait = range []time.Duration{0, time.Second} {
						unit, held, err := st.Begin(t.Context(), claim)
						if unit != nil {
							require.NoError(t, unit.Rollback(t.Context()))
						}
						require.NoError(t, err)
						require.NotNil(t, held, "a duplicate was taken")
						require.Equal(t, dedup.Completed, held.Record.Status)
					}
				}
			})
		}
	}
}

// A service may start before somebody has granted what it needs.
func TestVet_IsDoneWhenTheGrantIsThere(t *testing.T) {
	t.Parallel()
	db := setup(t)
	inbox := table(db, "inbox")
	app, as := role(t, db, "REVOKE INSERT ON "+inbox+" FROM %s")
	st := connect(t, db, as)
	claim := claimOf(t, dedup.Key{ID: "1"})
	for range 2 {
		_, _, err := st.Begin(t.Context(), claim)
		require.ErrorIs(t, err, store.ErrUnavailable)
	}
	alter(t, db, "GRANT INSERT ON "+inbox+" TO %s", app)
	require.NoError(t, begin(t, st, claim).Commit(t.Context()))
	require.Equal(t, locksOf(t, db), st.MaxBatch())
}

func TestVet_ADatabaseThatCantTellDuplicatesIsRefused(t *testing.T) {
	t.Parallel()
	db := setup(t)
	_, err := db.Pool.Exec(t.Context(), `ALTER TABLE `+table(db, "inbox")+` DROP CONSTRAINT inbox_claim_once`)
	require.NoError(t, err)
	for kind, st := range connected(t, db, func(*pgxpool.Config) {}) {
		t.Run(kind, func(t *testing.T) {
			for range 2 {
				err := handled(t.Context(), st, claimOf(t, dedup.Key{ID: "1"}), func(context.Context) error { return nil })
				require.ErrorIs(t, err, postgres.ErrUnsafeDatabase)
				require.ErrorContains(t, err, "primary key of inbox")
				require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "no message is given up for it")
			}
		})
	}
	_, err = db.Pool.Exec(t.Context(), `ALTER TABLE `+table(db, "inbox")+` ADD CONSTRAINT inbox_claim_once PRIMARY KEY (claim_id)`)
	require.NoError(t, err, "the refused claims have left rows")
	require.NoError(t, begin(t, open(t, db), claimOf(t, dedup.Key{ID: "1"})).Commit(t.Context()))
}

// The tables are those of Citus; it needs a cluster to have them filled by itself.
func TestVet_ACoordinatorWithWorkersIsRefusedUnlessNothingIsDistributed(t *testing.T) {
	t.Parallel()
	db := setup(t)
	_, err := db.Pool.Exec(t.Context(), `
		SET allow_system_table_mods = on;
		CREATE TABLE pg_catalog.pg_dist_local_group (groupid integer PRIMARY KEY);
		CREATE TABLE pg_catalog.pg_dist_node (nodeid integer PRIMARY KEY, groupid integer NOT NULL);
		INSERT INTO pg_catalog.pg_dist_local_group VALUES (0);
		INSERT INTO pg_catalog.pg_dist_node VALUES (1, 0);
		RESET allow_system_table_mods`)
	require.NoError(t, err)
	claim := claimOf(t, dedup.Key{ID: "1"})
	require.NoError(t, begin(t, open(t, db), claim).Rollback(t.Context()), "it is alone")

	_, err = db.Pool.Exec(t.Context(), `INSERT INTO pg_catalog.pg_dist_node VALUES (2, 1)`)
	require.NoError(t, err)
	err = handled(t.Context(), open(t, db), claim, func(context.Context) error { return nil })
	require.ErrorIs(t, err, postgres.ErrUnsafeDatabase)
	require.ErrorContains(t, err, "Config.NothingDistributed")
	told, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema, NothingDistributed: true})
	require.NoError(t, err)
	require.NoError(t, begin(t, told, claim).Rollback(t.Context()))

	_, err = db.Pool.Exec(t.Context(), `UPDATE pg_catalog.pg_dist_local_group SET groupid = 1`)
	require.NoError(t, err)
	require.NoError(t, begin(t, open(t, db), claim).Rollback(t.Context()), "it is a worker")
}
