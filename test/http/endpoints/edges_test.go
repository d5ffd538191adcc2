package endpoints_test

import (
	"cmp"
	"context"
	"io/fs"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// onDrivers runs a test with each driver in turn, in one database.
func onDrivers(t *testing.T, test func(*testing.T, *bed), drivers ...string) {
	at := newPostgres(t, "")
	for _, at.Driver = range drivers {
		t.Run(at.Driver, func(t *testing.T) { test(t, open(t, at)) })
	}
}

// execute is ask for a statement without a result.
func execute(ctx context.Context, statement string) error {
	if tx, missing := postgres.SQLTxFrom(ctx); missing == nil {
		return only(tx.ExecContext(ctx, statement))
	}
	tx, _ := postgres.TxFrom(ctx)
	return only(tx.Exec(ctx, statement))
}

func (b *bed) publish(ctx context.Context) error {
	return outbox.Append(ctx, b.store.(store.Appender), outbox.Message{Topic: "orders", Key: "account", LockKey: true})
}

// blaming is the status of a handler that takes every error for the client's mistake.
func blaming(errs ...error) int {
	if cmp.Or(errs...) != nil {
		return refused
	}
	return created
}

func TestEndpoint_LeavesNoFileOfAnUploadThatRanTwice(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{Schema: db.Schema}), oncebox.Config{})
	var files []*multipart.FileHeader
	server := httptest.NewServer(s.Endpoint(configure(), func(w http.ResponseWriter, r *http.Request, _ pgx.Tx) {
		err := r.ParseMultipartForm(0)
		if files = append(files, r.MultipartForm.File["scan"]...); len(files) == 1 {
			err = execute(r.Context(), `DO 'BEGIN RAISE serialization_failure; END'`)
		}
		w.WriteHeader(blaming(err))
	}))
	defer server.Close()
	const form = "--x\r\nContent-Disposition: form-data; name=scan; filename=scan\r\n\r\na page\r\n--x--\r\n"
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, strings.NewReader(form))
	require.NoError(t, err)
	r.Header = http.Header{"Content-Type": {"multipart/form-data; boundary=x"}, httpguard.DefaultHeader: {"upload"}}
	answer, err := server.Client().Do(r)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	server.Close() // waits for the end of the request
	require.Equal(t, created, answer.StatusCode)
	require.Len(t, files, 2)
	for run, file := range files {
		assert.ErrorIs(t, only(file.Open()), fs.ErrNotExist, "run %d", run)
	}
}

func TestEndpoint_LocksAnOrderingKeyBeforeTheCountOfItsScope(t *testing.T) {
	t.Parallel()
	const waiting = `SELECT count(*)::text FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))`
	onDrivers(t, func(t *testing.T, b *bed) {
		guard, answered := b.guard(), make(chan int, 1)
		second := guard.Middleware(b.handler(func(ctx context.Context) int { return blaming(b.publish(ctx)) }))
		b.post(guard.Middleware(b.handler(func(ctx context.Context) int {
			require.NoError(t, cmp.Or(execute(ctx, `SAVEPOINT own`), b.publish(ctx))) // which locks at once
			go func() { answered <- serve(second, b.request(2)).Code }()
			require.Eventually(t, func() bool { found, _ := ask(ctx, waiting); return found == "1" }, patience, 10*time.Millisecond)
			return created
		})), 1, created)
		require.Equal(t, created, <-answered)
	}, "pgx", "sql")
}

// hangingUp is a store at which a client goes away, if its context has a function for that.
type hangingUp struct{ *postgres.Store }

func (h hangingUp) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	if hangUp, does := ctx.Value(hangingUp{}).(context.CancelFunc); does {
		hangUp()
	}
	return h.Store.BeginRecord(ctx, claim, over)
}

func TestLookup_IsNotMisledByOtherLookupsOfAnUnknownKey(t *testing.T) {
	t.Parallel()
	b := open(t, newPostgres(t, "pgx"))
	b.store = hangingUp{b.store.(*postgres.Store)}
	lookup := http.HandlerFunc(b.guard().Lookup)
	for range 30 {
		var all sync.WaitGroup
		var codes [2 * connections]int
		for i := range codes {
			all.Go(func() { codes[i] = serve(lookup, b.request(1)).Code })
		}
		all.Wait()
		require.Subset(t, []int{http.StatusNotFound}, codes[:])
	}
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	answer := serve(lookup, b.request(1).WithContext(context.WithValue(ctx, hangingUp{}, hangUp)))
	require.Equal(t, http.StatusNotFound, answer.Code, "others may share its result: %s", answer.Body)
}

func TestEndpoint_LetsItsHandlerSwitchRoles(t *testing.T) {
	t.Parallel()
	const tenant = "pg_signal_backend" // every server has it, and it has no right on a table
	onDrivers(t, func(t *testing.T, b *bed) {
		guard := b.guard()
		plain := guard.Handler(b.handler(func(ctx context.Context) int {
			for range 100 { // after so many writes, database/sql expects no switch
				require.NoError(t, b.publish(ctx))
			}
			return created
		}))
		for number, then := range []func(context.Context) error{b.publish, func(context.Context) error { return nil }} {
			b.post(plain, 10+number, created)
			switching := guard.Handler(b.handler(func(ctx context.Context) int { return blaming(execute(ctx, `SET ROLE `+tenant), then(ctx)) }))
			b.has(number, b.post(switching, number, created))
			b.has(number, b.post(plain, number, created))
		}
		forbidden := guard.Handler(b.handler(func(ctx context.Context) int { return blaming(execute(ctx, `SET ROLE `+tenant), b.count(ctx, 0)) }))
		answer := b.post(forbidden, 2, refused)
		if b.has(2); b.at.Driver == "pgx" { // on database/sql, it may be the service that lacks the right
			require.Equal(t, answer, b.post(plain, 2, refused))
		}
	}, "pgx", "sql")
}

func TestEndpoint_ParksARefusalThatRepeatsALeasedRun(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		b.post(b.leased().Handler(func(w http.ResponseWriter, r *http.Request) {
			charge := provider.AttemptConfig{Operation: "charge", Parameters: map[string]dedup.Value{"amount": dedup.Int(1)}}
			call, err := provider.Begin(r.Context(), provider.StripeV1(), charge)
			if assert.NoError(t, err) {
				_ = call.End(r.Context(), provider.Unknown)
			}
			w.WriteHeader(failed)
		}), 1, failed)
		repeat := func() {
			operator := b.store.(store.Resolver)
			unknown, err := operator.Unresolved(t.Context(), "orders", 0, 0, 10)
			require.NoError(t, err)
			require.Len(t, unknown, 1)
			require.NoError(t, operator.Resolve(t.Context(), store.Resolution{
				ClaimID: unknown[0].ClaimID, Seen: unknown[0].Record.LockVersion, Generation: 1, Verb: store.ResolveRepeated, Who: "ada", Why: "it has a key",
			}, nil))
		}
		repeat()
		for _, code := range []int{refused, created} {
			require.Contains(t, b.post(b.guard().Handler(b.handler(status(code))), 1, http.StatusConflict), "needs_reconciliation")
		}
		require.EqualValues(t, 1, b.runs.Load())
		repeat()
		b.has(1, b.post(b.guard().Handler(b.handler(status(created))), 1, created))
	}, "pgx", "sql")
}

func TestEndpoint_TellsADeadlockFromARefusalOnDatabaseSQL(t *testing.T) {
	t.Parallel()
	onDrivers(t, func(t *testing.T, b *bed) {
		t.Run("statement", func(t *testing.T) { survivesConflicts(open(t, b.at)) })
		count := b.count
		b.count = func(ctx context.Context, id int) error {
			err := cmp.Or(execute(ctx, `SAVEPOINT own`), count(ctx, id))
			if err != nil {
				assert.NoError(t, execute(ctx, `ROLLBACK TO own`))
			}
			return err
		}
		survivesConflicts(b)
		refusing := b.guard().Middleware(b.handler(func(ctx context.Context) int { return blaming(b.fail(ctx)) }))
		first := b.post(refusing, 2, refused)
		require.Equal(t, b.at.Driver == "sql", first == b.post(refusing, 2, refused), "it is stored if its cause can be seen")
	}, "sql", "pq")
}
