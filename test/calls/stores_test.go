package calls_test

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// backend is what consumers, runners and operators need of a store.
type backend interface {
	consumer.LeasedStore
	saga.Store
	store.SagaTimers
	store.Resolver
	store.Repairs
}

// site gives a history its store, and the means to move the store's clock.
type site func(t *testing.T) (st backend, advance func(by time.Duration))

func inMemory(*testing.T) (backend, func(time.Duration)) {
	st := memory.New()
	return st, st.Advance
}

// onPostgres returns one database for all histories, which run one after another.
func onPostgres(t *testing.T) site {
	t.Helper()
	db := pgtest.Migrated(t)
	ahead, clock := pgx.Identifier{db.Schema, "ahead"}.Sanitize(), pgx.Identifier{db.Schema, "clock"}.Sanitize()
	// The clock reads no table: statements that turn off sequential scans would compile that with JIT.
	_, err := db.Pool.Exec(t.Context(), fmt.Sprintf(`CREATE SEQUENCE %[1]s MINVALUE 0;
CREATE OR REPLACE FUNCTION %[2]s() RETURNS timestamptz LANGUAGE sql VOLATILE
AS 'SELECT pg_catalog.clock_timestamp() + pg_catalog.pg_sequence_last_value(''%[1]s'') * interval ''1 second'''`, ahead, clock))
	require.NoError(t, err)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return func(t *testing.T) (backend, func(time.Duration)) {
		var passed time.Duration
		advance := func(by time.Duration) {
			passed += by
			_, err := db.Pool.Exec(t.Context(), `SELECT setval($1, $2)`, ahead, int64(passed.Seconds()))
			require.NoError(t, err)
		}
		advance(0)
		return st, advance
	}
}

// Without a variable, the stores get so many seeds.
const (
	memorySeeds   = 1000
	postgresSeeds = 100
)

// playAll plays histories on each store: as many as the variable says.
//
// No two run at once. After repeated deaths a message runs alone in its process, and the messages of another history would
// use up their turns on being told to wait.
func playAll(t *testing.T, variable string, play func(h *history)) {
	t.Helper()
	each := func(t *testing.T, at site, count uint64) {
		first := uint64(1)
		if given, err := strconv.ParseUint(os.Getenv("ONCEBOX_SEED"), 10, 64); err == nil {
			first, count = given, 1
		}
		if given, err := strconv.ParseUint(os.Getenv(variable), 10, 32); err == nil {
			count = given
		}
		for seed := first; seed < first+count; seed++ {
			t.Run(fmt.Sprint("ONCEBOX_SEED=", seed), func(t *testing.T) { play(newHistory(t, at, seed)) })
		}
	}
	t.Run("memory", func(t *testing.T) { each(t, inMemory, memorySeeds) })
	t.Run("postgres", func(t *testing.T) { each(t, onPostgres(t), postgresSeeds) })
}
