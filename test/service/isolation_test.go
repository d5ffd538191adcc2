package service_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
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
	guard := s.Guard(httpguard.Config{Name: "guard", Scope: httpguard.Everyone, Recovery: consumer.Manual()}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if consumer.Settle(r.Context(), func(ctx context.Context) error {
			tx, _ := postgres.TxFrom(ctx)
			return noteLevel(ctx, tx, "guard")
		}) != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusOK)
	}))
	door := s.Endpoint(httpguard.Config{Name: "door", Scope: httpguard.Everyone}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		if noteLevel(r.Context(), tx, "door") != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusOK)
	})
	s.start()
	for _, endpoint := range []http.Handler{door, guard} {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		request.Header.Set("Idempotency-Key", uuid.NewString())
		answer := httptest.NewRecorder()
		endpoint.ServeHTTP(answer, request)
		require.Equal(t, http.StatusOK, answer.Code, "%s %s", answer.Body, b.log.String())
	}
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("silent claimed", 1)
	s.await("content claimed", 1)
	require.ElementsMatch(t, []string{"door serializable", "guard serializable", "silent serializable", "content read committed"}, b.book())
}

// addsToTheTotal has two leased consumers read a total at the same time, and write it back in their books.
func addsToTheTotal[Tx any](t *testing.T, s *shop[Tx], scan func(ctx context.Context, tx Tx, query string, into *int) error) {
	t.Helper()
	s.exec(`CREATE TABLE public.total AS SELECT 0 AS n`)
	var met sync.WaitGroup
	var calls atomic.Int32
	met.Add(2)
	for _, name := range []string{"card", "voucher"} {
		meet := sync.OnceFunc(func() { met.Done(); met.Wait() })
		pay := func(context.Context, OrderPlaced) (int32, error) { return calls.Add(1), nil }
		oncebox.HandleLeased(s.Service, name, "orders", consumer.Manual(), pay, func(ctx context.Context, tx Tx, _ OrderPlaced, _ int32) error {
			var total int
			err := scan(ctx, tx, `SELECT n FROM public.total`, &total)
			if meet(); err == nil {
				err = scan(ctx, tx, fmt.Sprintf(`UPDATE public.total SET n = %d RETURNING n`, total+100), &total)
			}
			if err != nil {
				return errors.New("a repository hides the cause")
			}
			return nil
		})
	}
	s.start()
	s.insert(`{}`, `{"order_id": "o1", "cents": 100}`)
	s.await("card claimed", 1)
	s.await("voucher claimed", 1)
	require.Equal(t, []string{"200"}, s.column(`SELECT n::text FROM public.total`))
	require.EqualValues(t, 2, calls.Load(), "a conflict repeats no call")
	require.Zero(t, s.count("card failed")+s.count("voucher failed"), "a conflict uses up no attempt:\n%s", &s.log)
}

func TestBook_LosesNoUpdateOnAStricterDatabase(t *testing.T) {
	t.Parallel()
	for _, level := range []string{"repeatable read", "serializable"} {
		strictPool := func(b *bed) *pgxpool.Pool {
			return b.db.PoolFor("strict", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["default_transaction_isolation"] = level })
		}
		t.Run(level+" on pgx", func(t *testing.T) {
			b := setup(t)
			addsToTheTotal(t, open(b, oncebox.Pool(strictPool(b), postgres.Config{Schema: b.db.Schema}), b.config(tables())),
				func(ctx context.Context, tx pgx.Tx, query string, into *int) error {
					return tx.QueryRow(ctx, query).Scan(into)
				})
		})
		t.Run(level+" on sql", func(t *testing.T) {
			b := setup(t)
			db := stdlib.OpenDB(*strictPool(b).Config().ConnConfig)
			t.Cleanup(func() { _ = db.Close() })
			on := sqlqueue.Broker{Pool: b.db.Pool, Create: true, Subscriber: subscriber.Config{Schema: "public"}}
			addsToTheTotal(t, open(b, oncebox.SQL(db, postgres.Config{Schema: b.db.Schema}), b.config(on)),
				func(ctx context.Context, tx *sql.Tx, query string, into *int) error {
					return tx.QueryRowContext(ctx, query).Scan(into)
				})
		})
	}
}

func TestRun_RefusesIsolationForAPerformer(t *testing.T) {
	s := setup(t).shop()
	s.Configure(func(c *oncebox.Settings) { c.Isolation = sql.LevelSerializable })
	s.Performer("paying", consumer.Manual())
	require.ErrorContains(t, s.try(), "Isolation: the steps of a saga")
}
