package endpoints_test

import (
	"cmp"
	"context"
	"database/sql"
	"net/http"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/memory"
)

func isolated(level sql.IsolationLevel) func(*httpguard.Config) {
	return func(c *httpguard.Config) { c.Isolation = level }
}

func TestEndpoint_KeepsItsPromisesWhenSerializable(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			at := newPostgres(t, driver)
			at.Isolation = sql.LevelSerializable
			keepsPromises(t, at)
		})
	}
}

// sellsTheLastSeat has two requests each find a seat free before the other takes it. It returns their statuses.
func sellsTheLastSeat(b *bed, guard *httpguard.Guard, first string) []int {
	var met, all sync.WaitGroup
	met.Add(2)
	codes, seat := make([]int, 2), b.key(-1)
	for i := range codes {
		meet := sync.OnceFunc(func() { met.Done(); met.Wait() })
		endpoint := guard.Handler(func(w http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			if err := execute(ctx, first); err != nil {
				w.WriteHeader(failed)
				return
			}
			sold, err := ask(ctx, `SELECT count(*)::text FROM public.orders WHERE key = $1`, seat)
			if meet(); err == nil && sold != "0" {
				w.WriteHeader(http.StatusGone)
				return
			}
			w.WriteHeader(blaming(cmp.Or(err, only(b.insert(ctx, seat)))))
		})
		all.Go(func() { codes[i] = serve(endpoint, b.request(i)).Code })
	}
	all.Wait()
	slices.Sort(codes)
	return codes
}

func TestEndpoint_HasTheIsolationThatItAsksFor(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		require.Equal(t, []int{created, created}, sellsTheLastSeat(b, b.guard(), `SELECT`), "READ COMMITTED sells it twice")
		t.Run("setting", func(t *testing.T) {
			b := open(t, b.at)
			require.Equal(t, []int{created, http.StatusGone}, sellsTheLastSeat(b, b.guard(isolated(sql.LevelSerializable)), `SELECT`))
		})
		if b.at.Driver != "pq" { // which does not show that the statement has failed
			t.Run("statement", func(t *testing.T) {
				b := open(t, b.at)
				require.Equal(t, []int{created, http.StatusGone}, sellsTheLastSeat(b, b.guard(), `SET TRANSACTION ISOLATION LEVEL SERIALIZABLE`))
			})
		}
		for _, method := range []string{http.MethodPost, http.MethodGet} {
			r := b.request(9)
			r.Method = method
			serve(b.guard(isolated(sql.LevelRepeatableRead)).Handler(b.handler(func(ctx context.Context) int {
				level, err := ask(ctx, `SHOW transaction_isolation`)
				assert.Equal(t, "repeatable read", level)
				return blaming(err)
			})), r)
		}
		require.Equal(t, 2, b.rows(9))
	}, "pgx", "sql", "pq")
}

func TestEndpoint_MakesNoSerializableRequestsConflictThatShareNothing(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		guard := b.guard(isolated(sql.LevelSerializable))
		finish := b.hold(guard, 1, created)
		b.post(guard.Handler(b.handler(status(created))), 2, created)
		require.Equal(t, created, finish().Code)
		require.EqualValues(t, 2, b.runs.Load())
	}, "pgx", "sql")
}

func TestIsolation_IsRefusedWhereItWouldNotHold(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, only(httpguard.NewTransactional(memory.New(), configure(isolated(sql.LevelSnapshot)))), "Isolation: Snapshot")
	leased := configure(isolated(sql.LevelSnapshot), func(c *httpguard.Config) { c.Recovery = consumer.Manual() })
	require.ErrorContains(t, only(httpguard.New(memory.New(), leased)), "Isolation: Snapshot")
}

func TestEndpoint_RunsAgainAfterAConflictThatItsHandlerHasIgnored(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		b.has(1, b.post(b.guard(isolated(sql.LevelSerializable)).Handler(b.handler(func(ctx context.Context) int {
			if b.runs.Load() == 1 {
				_ = cmp.Or(execute(ctx, `SAVEPOINT optional`), raise(ctx, "40001"), execute(ctx, `ROLLBACK TO optional`))
			}
			return created
		})), 1, created))
		require.EqualValues(t, 2, b.runs.Load())
	}, "pgx", "sql")
}
