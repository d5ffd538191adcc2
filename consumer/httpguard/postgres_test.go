package httpguard_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// shop is a guarded endpoint that writes an order into Postgres.
type shop struct {
	*pgtest.DB
	*httpguard.Guard
}

func openShop(t testing.TB) shop {
	t.Helper()
	s := shop{DB: pgtest.Migrated(t)}
	_, err := s.Pool.Exec(t.Context(), `CREATE TABLE `+s.Schema+`.placed (key text NOT NULL)`)
	require.NoError(t, err)
	s.Guard = s.guard(t)
	return s
}

// guard is one of another process.
func (s shop) guard(t testing.TB) *httpguard.Guard {
	t.Helper()
	st, err := postgres.New(s.Pool, postgres.Config{Schema: s.Schema})
	require.NoError(t, err)
	guard, err := httpguard.New(st, httpguard.Config{
		Name: "orders", Scope: userOf, Recovery: consumer.SafeToRepeat(24 * time.Hour),
		NewKeys: -1, BusyHold: time.Minute,
	})
	require.NoError(t, err)
	return guard
}

// place writes the order with the answer to it, in one transaction.
func (s shop) place(w http.ResponseWriter, r *http.Request) {
	err := consumer.Settle(r.Context(), func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO `+s.Schema+`.placed (key) VALUES ($1)`, r.Header.Get("Idempotency-Key"))
		return err
	})
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	w.Header()["X-Odd"] = []string{"a", "\xff", `\u0000"`}
	w.WriteHeader(http.StatusCreated)
	_, _ = io.WriteString(w, "{\"placed\": true}\x00\xff")
}

func (s shop) placed(t testing.TB) (orders, keys int) {
	t.Helper()
	err := s.Pool.QueryRow(t.Context(), `SELECT count(*), count(DISTINCT key) FROM `+s.Schema+`.placed`).Scan(&orders, &keys)
	require.NoError(t, err)
	return orders, keys
}

func TestPostgres_OneOfManyClientsOfTwoProcessesRuns(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	answers := make(chan *httptest.ResponseRecorder, 50)
	var group sync.WaitGroup
	for _, guard := range []*httpguard.Guard{s.Guard, s.guard(t)} {
		for range cap(answers) / 2 {
			group.Go(func() {
				w := httptest.NewRecorder()
				guard.Middleware(http.HandlerFunc(s.place)).ServeHTTP(w, order(key, nil))
				answers <- w
			})
		}
	}
	group.Wait()
	close(answers)
	first := 0
	for w := range answers {
		require.Equal(t, http.StatusCreated, w.Code, "%s", w.Body)
		if w.Header().Get("Idempotent-Replayed") == "" {
			first++
		}
	}
	orders, _ := s.placed(t)
	require.Equal(t, []int{1, 1}, []int{first, orders})
}

func TestPostgres_AnswersComeBackByteForByte(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	var answers [2]*httptest.ResponseRecorder
	for i := range answers {
		answers[i] = httptest.NewRecorder()
		s.Middleware(http.HandlerFunc(s.place)).ServeHTTP(answers[i], order(key, nil))
	}
	require.Equal(t, []string{"a", "\xff", `\u0000"`}, answers[0].Header()["X-Odd"])
	replayed(t, answers[0], answers[1])
}

func TestPostgres_AProcessThatLostItsLeaseWritesNothing(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	other := s.guard(t).Middleware(http.HandlerFunc(s.place))
	second := httptest.NewRecorder()
	late := httptest.NewRecorder()
	s.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := s.Pool.Exec(t.Context(), `CREATE OR REPLACE FUNCTION `+s.Schema+`.clock() RETURNS timestamptz
			LANGUAGE sql AS $$ SELECT clock_timestamp() + interval '31 s' $$`)
		require.NoError(t, err)
		other.ServeHTTP(second, order(key, nil)) // as if this process had died
		s.place(w, r)
	})).ServeHTTP(late, order(key, nil))
	require.Equal(t, http.StatusCreated, second.Code, "%s", second.Body)
	refused(t, late, http.StatusConflict, "in_progress")
	orders, _ := s.placed(t)
	require.Equal(t, 1, orders)
}
