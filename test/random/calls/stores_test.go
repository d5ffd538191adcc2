package calls_test

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/extent"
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
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	move, passed := db.Clock(), time.Duration(0)
	return func(t *testing.T) (backend, func(time.Duration)) {
		advance := func(by time.Duration) {
			passed += by
			require.NoError(t, move(t.Context(), by))
		}
		advance(-passed)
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
		first := extent.Seed(t)
		if given, err := strconv.ParseUint(os.Getenv(variable), 10, 32); err == nil {
			count = given
		}
		for seed := first; seed < first+count; seed++ {
			t.Run(fmt.Sprint("ONCEBOX_SEED=", seed), func(t *testing.T) { play(newHistory(t, at, seed)) })
		}
	}
	t.Run("memory", func(t *testing.T) { each(t, inMemory, extent.Of[uint64](memorySeeds/5, memorySeeds)) })
	t.Run("postgres", func(t *testing.T) { each(t, onPostgres(t), extent.Of[uint64](postgresSeeds/5, postgresSeeds)) })
}
