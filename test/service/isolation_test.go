package service_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestHandle_SellsTheLastSeatOnceWhenSerializable(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		level sql.IsolationLevel
		first string
		sold  int
	}{
		"by default": {sql.LevelDefault, `SELECT`, 2}, "setting": {sql.LevelSerializable, `SELECT`, 1},
		"statement": {sql.LevelDefault, `SET TRANSACTION ISOLATION LEVEL SERIALIZABLE`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := setup(t).shop()
			var met sync.WaitGroup
			met.Add(2)
			for _, seller := range []string{"web", "desk"} {
				meet := sync.OnceFunc(func() { met.Done(); met.Wait() })
				oncebox.Handle(s.Service, seller, "orders", func(ctx context.Context, tx pgx.Tx, _ OrderPlaced) error {
					if _, err := tx.Exec(ctx, one.first); err != nil {
						return err
					}
					var taken bool
					err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM public.book)`).Scan(&taken)
					if meet(); err != nil || taken {
						return err
					}
					return write(ctx, tx, "sold")
				})
			}
			s.Configure(func(c *oncebox.Settings) { c.Isolation = one.level })
			s.start()
			send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o1", 1})
			s.await("web duplicate", 1)
			s.await("desk duplicate", 1)
			require.Len(t, s.book(), one.sold)
			require.Zero(t, s.count("web failed")+s.count("desk failed"), "a conflict uses up no attempt:\n%s", &s.log)
		})
	}
}

func TestHandle_TakesEffectOnceAtEachLevelWhileProcessesRace(t *testing.T) {
	t.Parallel()
	for _, level := range []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable} {
		for _, batch := range []int{1, 20} {
			t.Run(fmt.Sprint(level, batch), func(t *testing.T) {
				b := setup(t)
				b.exec(`CREATE TABLE public.total AS SELECT 0 AS n`)
				var all []OrderPlaced
				for i := range 50 {
					all = append(all, OrderPlaced{fmt.Sprint("o", i), 1})
				}
				var shops []*shop[pgx.Tx]
				for range 2 {
					s := b.shop()
					oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, _ OrderPlaced) error {
						var n int
						err := tx.QueryRow(ctx, `SELECT n FROM public.total`).Scan(&n)
						if err == nil {
							_, err = tx.Exec(ctx, `UPDATE public.total SET n = $1`, n+1) // READ COMMITTED would lose some
						}
						return err
					})
					s.Configure(func(c *oncebox.Settings) {
						c.Isolation, c.Batch, c.Concurrency, c.MaxAttempts = level, batch, 2, 10
					})
					s.start()
					shops = append(shops, s)
				}
				insertAll(b, slices.Concat(all, all))
				b.until("all are acked", func() bool {
					return shops[0].count("billing claimed")+shops[1].count("billing claimed")+shops[0].count("billing duplicate")+shops[1].count("billing duplicate") >= 2*len(all)
				})
				require.Equal(t, []string{"50"}, b.column(`SELECT n::text FROM public.total`))
			})
		}
	}
}

func TestHandlers_GetTheIsolationLevelOfTheirDatabase(t *testing.T) {
	b := setup(t)
	strict := b.db.PoolFor("strict", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["default_transaction_isolation"] = "serializable" })
	s := open(b, oncebox.Pool(strict, postgres.Config{Schema: b.db.Schema}), b.config(tables()))
	noteLevel := func(ctx context.Context, tx pgx.Tx, name string) error {
		_, err := tx.Exec(ctx, `INSERT INTO public.book (line) VALUES ($1 || ' ' || current_setting('transaction_isolation'))`, name)
		return err
	}
	for name, level := range map[string]sql.IsolationLevel{"silent": sql.LevelDefault, "content": sql.LevelReadCommitted} {
		oncebox.Handle(s.Service, name, "orders", func(ctx context.Context, tx pgx.Tx, _ OrderPlaced) error { return noteLevel(ctx, tx, name) })
		s.Configure(func(c *oncebox.Settings) { c.Isolation = level }, name)
	}
	door := s.Endpoint(httpguard.Config{Name: "door", Scope: httpguard.Everyone}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		if noteLevel(r.Context(), tx, "door") != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusOK)
	})
	s.start()
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
	request.Header.Set("Idempotency-Key", uuid.NewString())
	answer := httptest.NewRecorder()
	door.ServeHTTP(answer, request)
	require.Equal(t, http.StatusOK, answer.Code, "%s %s", answer.Body, b.log.String())
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("silent claimed", 1)
	s.await("content claimed", 1)
	require.ElementsMatch(t, []string{"door serializable", "silent serializable", "content read committed"}, b.book())
}

func TestRun_RefusesABookOnAStricterDatabaseUntilItAgrees(t *testing.T) {
	b := setup(t)
	strict := b.db.PoolFor("strict", func(c *pgxpool.Config) {
		c.ConnConfig.RuntimeParams["default_transaction_isolation"] = "repeatable read"
	})
	refusalAt := func(level sql.IsolationLevel) error {
		s := open(b, oncebox.Pool(strict, postgres.Config{Schema: b.db.Schema}), b.config(tables()))
		oncebox.HandleLeased(s.Service, "paying", "orders", consumer.Manual(), func(context.Context, OrderPlaced) (string, error) { return "", nil },
			func(context.Context, pgx.Tx, OrderPlaced, string) error { return nil })
		s.Configure(func(c *oncebox.Settings) { c.Isolation = level })
		return s.try()
	}
	require.ErrorContains(t, refusalAt(sql.LevelDefault), `only READ COMMITTED is possible for the book of consumer "paying"`)
	require.NoError(t, refusalAt(sql.LevelReadCommitted))
}

func TestRun_RefusesIsolationForALeasedConsumer(t *testing.T) {
	s := setup(t).shop()
	oncebox.HandleLeased(s.Service, "paying", "orders", consumer.Manual(), func(context.Context, OrderPlaced) (int, error) { return 0, nil }, nil)
	s.Configure(func(c *oncebox.Settings) { c.Isolation = sql.LevelSerializable })
	require.ErrorContains(t, s.try(), "Isolation: the writes after a leased call")
}
