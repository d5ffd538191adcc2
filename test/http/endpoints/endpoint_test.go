package endpoints_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

const created, refused, failed = http.StatusCreated, http.StatusUnprocessableEntity, http.StatusInternalServerError

func TestEndpoint_KeepsItsPromises(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "sql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			keepsPromises(t, newPostgres(t, driver))
		})
	}
}

func keepsPromises(t *testing.T, at place) {
	for name, promise := range map[string]func(*bed){
		"replay": replays, "failure": rollsBack, "refusal": storesRefusals, "duplicates": holdsDuplicates, "stream": sendsNothingEarly,
		"switch": sharesKeysWithLeases, "keyless": runsWithoutAKey, "conflict": survivesConflicts, "expiry": expires, "owner": bindsKeys,
		"hang": freesTheKeyOfAHungHandler, "lookups": looksAlone,
	} {
		t.Run(name, func(t *testing.T) { promise(open(t, at)) })
	}
}

func replays(b *bed) {
	guard := b.guard()
	endpoint := guard.Middleware(b.handler(status(created)))
	b.post(http.HandlerFunc(guard.Lookup), 1, http.StatusNotFound)
	id := b.post(endpoint, 1, created)
	require.Equal(b.t, id, b.post(endpoint, 1, created))
	require.Equal(b.t, id, b.post(http.HandlerFunc(guard.Lookup), 1, created))
	other := b.request(2)
	other.Header = b.request(1).Header
	require.Contains(b.t, serve(endpoint, other).Body.String(), "key_reused")
	b.has(1, id)
	require.EqualValues(b.t, 1, b.runs.Load())
}

func rollsBack(b *bed) {
	guard := b.guard()
	for _, code := range []int{failed, http.StatusBadGateway, http.StatusConflict} {
		b.post(guard.Handler(b.handler(status(code))), 1, code)
	}
	for range connections + 1 {
		require.Panics(b.t, func() { serve(guard.Handler(b.handler(func(context.Context) int { panic("broken") })), b.request(1)) })
	}
	ignoring := guard.Handler(b.handler(func(ctx context.Context) int { _ = b.fail(ctx); return created }))
	require.Contains(b.t, b.post(ignoring, 1, failed), "rolled_back")
	b.has(1)
	b.has(1, b.post(guard.Handler(b.handler(status(created))), 1, created))
}

func storesRefusals(b *bed) {
	guard := b.guard()
	for number, then := range []func(context.Context) int{status(refused), func(ctx context.Context) int { _ = b.fail(ctx); return refused }} {
		answer := b.post(guard.Middleware(b.handler(then)), number, refused)
		require.Equal(b.t, answer, b.post(guard.Middleware(b.handler(status(created))), number, refused))
		b.has(number)
	}
	hasty := b.guard(func(c *httpguard.Config) { c.HandlerTimeout = 200 * time.Millisecond })
	late := serve(hasty.Handler(b.handler(func(ctx context.Context) int { <-ctx.Done(); return refused })), b.request(2))
	require.GreaterOrEqual(b.t, late.Code, failed, "a timeout is not the client's mistake")
	b.has(2, b.post(guard.Handler(b.handler(status(created))), 2, created))
}

func holdsDuplicates(b *bed) {
	for number, first := range []int{created, failed} {
		b.runs.Store(0)
		guards := []*httpguard.Guard{b.guard(), b.guard()} // the second knows of the first only through the store
		finish := b.hold(guards[0], number, first)
		answers := make([]*httptest.ResponseRecorder, 10*connections)
		var all sync.WaitGroup
		for i := range answers {
			all.Go(func() { answers[i] = serve(guards[i%2].Handler(b.handler(status(created))), b.request(number)) })
		}
		impatient := b.guard(func(c *httpguard.Config) { c.BusyHold = 100 * time.Millisecond })
		require.Contains(b.t, b.post(impatient.Handler(b.handler(status(created))), number, http.StatusConflict), "in_progress")
		b.post(http.HandlerFunc(impatient.Lookup), number, http.StatusConflict)
		b.post(impatient.Handler(b.handler(status(created))), 10+number, created) // they hold no connection
		require.Equal(b.t, first, finish().Code)
		all.Wait()
		for _, one := range answers {
			b.has(number, one.Body.String())
		}
		if b.at.Isolation == sql.LevelDefault { // otherwise a key is looked up before its lock, so a duplicate may run and be rolled back
			require.EqualValues(b.t, 2+number, b.runs.Load())
		}
	}
}

func freesTheKeyOfAHungHandler(b *bed) {
	guard := b.guard(func(c *httpguard.Config) { c.HandlerTimeout = 3 * time.Second })
	finish := b.hold(guard, 1, created)
	id := b.post(guard.Handler(b.handler(status(created))), 1, created)
	require.GreaterOrEqual(b.t, finish().Code, failed)
	b.has(1, id)
}

func sendsNothingEarly(b *bed) {
	answer := httptest.NewRecorder()
	endpoint := b.guard(func(c *httpguard.Config) { c.Answers.MaxBytes = 100 }).Handler(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, strings.Repeat("x", 1000))
		if http.NewResponseController(w).Flush() != nil || answer.Flushed || answer.Body.Len() > 0 {
			b.t.Error("a part has left before the commit")
		}
	})
	endpoint.ServeHTTP(answer, b.request(1))
	require.Equal(b.t, 1000, answer.Body.Len())
	require.Contains(b.t, b.post(endpoint, 1, http.StatusOK), "answer_not_kept")
}

// settling is a handler for either kind of guard.
func (b *bed) settling(number, status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := consumer.Settle(r.Context(), func(ctx context.Context) error { return only(b.insert(ctx, b.key(number))) }); err == nil {
			w.WriteHeader(status)
		}
	}
}

func (b *bed) leased() *httpguard.Guard {
	guard, err := httpguard.New(b.store, configure(func(c *httpguard.Config) { c.Recovery = consumer.Manual() }))
	require.NoError(b.t, err)
	return guard
}

func (b *bed) rows(number int) int {
	found, err := b.orders(b.t.Context(), b.key(number))
	require.NoError(b.t, err)
	return len(found)
}

func sharesKeysWithLeases(b *bed) {
	leased, transactional := b.leased(), b.guard()
	for number, one := range []struct {
		before, after       *httpguard.Guard
		first, second, rows int
	}{
		{leased, transactional, http.StatusAccepted, http.StatusAccepted, 1},
		{transactional, leased, http.StatusAccepted, http.StatusAccepted, 1},
		{leased, transactional, refused, refused, 0},
		{transactional, leased, refused, refused, 0},
		{leased, transactional, http.StatusTooManyRequests, created, 1},
		{transactional, leased, failed, created, 1},
		{leased, transactional, failed, http.StatusConflict, 0}, // its outcome stays unknown
	} {
		b.post(one.before.Handler(b.settling(number, one.first)), number, one.first)
		b.post(one.after.Handler(b.settling(number, created)), number, one.second)
		require.Equal(b.t, one.rows, b.rows(number), number)
	}
}

func runsWithoutAKey(b *bed) {
	guard := b.guard(func(c *httpguard.Config) { c.Optional = true })
	for _, code := range []int{created, created, refused, failed} {
		keyless, put := b.request(1), b.request(1)
		keyless.Header, put.Header, put.Method = nil, nil, http.MethodPut
		require.Equal(b.t, code, serve(guard.Middleware(b.handler(status(code))), keyless).Code)
		require.Equal(b.t, code, serve(guard.Handler(b.handler(status(code))), put).Code)
	}
	require.Equal(b.t, 4, b.rows(1))
}

// survivesConflicts has two requests change two rows in opposite orders. The loser takes its error for the client's mistake.
func survivesConflicts(b *bed) {
	conflict(b, b.request, func(next http.HandlerFunc) http.HandlerFunc { return next })
}

func conflict(b *bed, request func(int) *http.Request, around func(http.HandlerFunc) http.HandlerFunc) {
	guard := b.guard()
	var met, all sync.WaitGroup
	met.Add(2)
	var answers [2]*httptest.ResponseRecorder
	for i := range answers {
		meet := sync.OnceFunc(func() { met.Done(); met.Wait() })
		endpoint := guard.Handler(around(b.handler(func(ctx context.Context) int {
			first := b.count(ctx, i)
			if meet(); cmp.Or(first, b.count(ctx, 1-i)) != nil {
				return refused
			}
			return created
		})))
		all.Go(func() { answers[i] = serve(endpoint, request(i)) })
	}
	all.Wait()
	for i, answer := range answers {
		require.Equal(b.t, created, answer.Code)
		b.has(i, answer.Body.String())
	}
	require.Greater(b.t, b.runs.Load(), int64(2))
}

func TestEndpoint_SeesADeadlockInEveryKindOfStatement(t *testing.T) {
	t.Parallel()
	const count = `UPDATE public.counter SET n = n + 1 WHERE id = $1 RETURNING n`
	collect := func(ctx context.Context, tx pgx.Tx, id int) error {
		rows, _ := tx.Query(ctx, count, id)
		return only(pgx.CollectRows(rows, pgx.RowTo[int]))
	}
	at := newPostgres(t, "pgx")
	for name, run := range map[string]func(context.Context, pgx.Tx, int) error{
		"rows": collect,
		"batch": func(ctx context.Context, tx pgx.Tx, id int) error {
			var batch pgx.Batch
			batch.Queue(count, id)
			return tx.SendBatch(ctx, &batch).Close()
		},
		"savepoint": func(ctx context.Context, tx pgx.Tx, id int) error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return collect(ctx, tx, id) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, at)
			b.count = func(ctx context.Context, id int) error {
				tx, _ := postgres.TxFrom(ctx)
				return run(ctx, tx, id)
			}
			survivesConflicts(b)
		})
	}
}

func TestEndpoint_GivesEachRunTheWholeUpload(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	upload := func(number int) *http.Request {
		r := b.request(number)
		r.Header.Set("Content-Type", "multipart/form-data; boundary=x")
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader("--x\r\n\r\n"+b.key(number)+"\r\n--x--\r\n")), -1
		return r
	}
	conflict(b, upload, func(next http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if parts, err := r.MultipartReader(); err == nil {
				r.Body, _ = parts.NextPart()
				next(w, r)
			}
		}
	})
}

func TestEndpoint_LeavesAConnectionToLeases(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	guard := b.guard()
	for number := range connections - 1 {
		defer b.hold(guard, number, created)()
	}
	b.post(guard.Handler(b.handler(status(created))), 10, http.StatusServiceUnavailable)
	b.post(b.leased().Handler(b.settling(11, created)), 11, created)
}

func expires(b *bed) {
	with := func(policy dedup.ExpiredPolicy) http.Handler {
		return b.guard(func(c *httpguard.Config) { c.Name, c.Retention, c.Expired = "brief", time.Second, policy }).Handler(b.handler(status(created)))
	}
	strict := with(dedup.RejectExpired)
	first := b.post(strict, 1, created)
	require.Eventually(b.t, func() bool { return serve(strict, b.request(1)).Code == http.StatusGone }, patience, 100*time.Millisecond)
	b.has(1, first, b.post(with(dedup.NewGeneration), 1, created))
}

func bindsKeys(b *bed) {
	guard := b.guard(func(c *httpguard.Config) { c.OwnerBound, c.WithholdKeys = true, true })
	endpoint := guard.Handler(b.handler(status(created)))
	id := b.post(endpoint, 1, created)
	for _, to := range []http.Handler{endpoint, http.HandlerFunc(guard.Lookup)} {
		foreign := b.request(1)
		foreign.Header.Set("User", "other")
		require.Equal(b.t, http.StatusNotFound, serve(to, foreign).Code)
	}
	b.has(1, id)
}

func TestEndpoint_YieldsToALeaseThatIsTakenWhileItRuns(t *testing.T) {
	t.Parallel()
	at := newPostgres(t, "pgx")
	for number, driver := range []string{"pgx", "sql"} {
		at.Driver = driver
		b := open(t, at)
		finish := b.hold(b.guard(), number, created)
		b.post(b.leased().Handler(b.settling(number, http.StatusAccepted)), number, http.StatusAccepted)
		require.Equal(t, http.StatusAccepted, finish().Code)
		require.Equal(t, 1, b.rows(number))
	}
}

func TestEndpoint_IsNotRepeatedAfterItsHandlerHasEndedTheTransaction(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "sql"))
	for number, code := range []int{created, failed} {
		endpoint := b.guard().Handler(b.handler(func(ctx context.Context) int {
			_, _ = ask(ctx, `ROLLBACK`)
			_, _ = b.insert(ctx, b.key(number))
			return code
		}))
		for range 2 {
			require.Contains(t, b.post(endpoint, number, http.StatusConflict), "needs_reconciliation")
		}
		require.Equal(t, 1, b.rows(number))
	}
}

func TestNewTransactional_RefusesByName(t *testing.T) {
	t.Parallel()
	for field, change := range map[string]func(*httpguard.Config){
		"Recovery": func(c *httpguard.Config) { c.Recovery = consumer.Manual() },
		"Lease":    func(c *httpguard.Config) { c.Lease = time.Minute },
		"Mode":     func(c *httpguard.Config) { c.Mode = dedup.Observe },
		"Scope":    func(c *httpguard.Config) { c.Scope = nil },
	} {
		require.ErrorContains(t, only(httpguard.NewTransactional(memory.New(), configure(change))), field)
	}
	_, err := httpguard.NewTransactional(struct{ consumer.LeasedStore }{memory.New()}, configure())
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, "store.Answering")
}
