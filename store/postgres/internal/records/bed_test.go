package records_test

import (
	"context"
	"crypto/rand"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience is how long a test waits for a fact: only what hangs takes that long, even on a busy machine.
const patience = 3 * time.Minute

var payments = store.Consumer{Name: "payments", Retention: time.Hour}

// bed is a store on a pool of two connections, which it watches.
type bed struct {
	*pgtest.DB
	t    *testing.T
	st   *postgres.Store
	pool *pgxpool.Pool

	trips, groups atomic.Int64 // transactions that were sent, and those of groups among them
	waitAlone     atomic.Int64 // callers that have asked for a connection by themselves
	waitTogether  atomic.Int64 // all other requests for one
}

func setup(t *testing.T, db *pgtest.DB, changes ...func(*pgxpool.Config)) *bed {
	t.Helper()
	b := &bed{DB: db, t: t}
	b.pool = db.PoolFor(rand.Text(), func(config *pgxpool.Config) {
		config.MaxConns, config.ConnConfig.Tracer = 2, b
		for _, change := range changes {
			change(config)
		}
	})
	var err error
	b.st, err = postgres.New(b.pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	b.lease(newClaim(t)) // registers the consumer
	return b
}

func (b *bed) TraceAcquireStart(ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	if _, own := ctx.(*watched); own {
		b.waitAlone.Add(1)
	} else {
		b.waitTogether.Add(1)
	}
	return ctx
}

func (b *bed) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	b.trips.Add(1)
	for _, one := range data.Batch.QueuedQueries {
		if strings.Contains(one.SQL, "plan_cache_mode") {
			b.groups.Add(1)
		}
	}
	return ctx
}

func (*bed) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (*bed) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}
func (*bed) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)             {}
func (*bed) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData)         {}
func (*bed) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)             {}

// watched is a context that tells when its user begins to wait.
type watched struct {
	context.Context //nolint:containedctx // it is one
	waits           func()
}

func (w *watched) Done() <-chan struct{} {
	w.waits()
	return w.Context.Done()
}

// start returns once call waits. The channel is closed when it has returned.
func start(ctx context.Context, call func(context.Context)) <-chan struct{} {
	waits, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		call(&watched{ctx, sync.OnceFunc(func() { close(waits) })})
	}()
	select {
	case <-waits:
	case <-over:
	}
	return over
}

// together makes the calls one group, in their order. While the pool is empty, calls of opener open a group; they are
// cancelled once the others have joined it.
func (b *bed) together(opener func(context.Context), calls ...func(context.Context)) (over []<-chan struct{}) {
	b.t.Helper()
	for range 2 {
		conn, err := b.pool.Acquire(b.t.Context())
		require.NoError(b.t, err)
		defer conn.Release()
	}
	b.waitAlone.Store(0)
	b.waitTogether.Store(0)
	opening, giveUp := context.WithCancel(b.t.Context())
	defer giveUp()
	var openers []<-chan struct{}
	for b.waitTogether.Load() == 0 {
		require.Less(b.t, len(openers), 200, "no group has formed")
		for range 3 {
			openers = append(openers, start(opening, opener))
		}
		b.await(func() bool { return b.waitTogether.Load() > 0 || b.waitAlone.Load() == int64(len(openers)) })
	}
	for _, call := range calls {
		over = append(over, start(b.t.Context(), call))
	}
	giveUp()
	b.wait(openers...)
	b.trips.Store(0)
	b.groups.Store(0)
	return over
}

func (b *bed) await(fact func() bool) {
	b.t.Helper()
	require.Eventually(b.t, fact, patience, time.Millisecond)
}

func (b *bed) wait(all ...<-chan struct{}) {
	b.t.Helper()
	for _, over := range all {
		await.Receive(b.t, patience, over, "a call has not returned")
	}
}

// taken is the result of Take.
type taken struct {
	lease store.RecordLease
	held  *store.HeldRecord
	err   error
}

// startTakes takes the claims in one group, whose kind is that of the first.
func (b *bed) startTakes(claims ...store.RecordClaim) ([]taken, []<-chan struct{}) {
	b.t.Helper()
	results := make([]taken, len(claims))
	var calls []func(context.Context)
	for i, claim := range claims {
		calls = append(calls, func(ctx context.Context) { results[i].lease, results[i].held, results[i].err = b.st.Take(ctx, claim) })
	}
	opener := claims[0]
	opener.ID, opener.Key.ID = newClaim(b.t).ID, "opener"
	return results, b.together(func(ctx context.Context) { _, _, _ = b.st.Take(ctx, opener) }, calls...)
}

func (b *bed) take(claims ...store.RecordClaim) []taken {
	b.t.Helper()
	results, over := b.startTakes(claims...)
	b.wait(over...)
	return results
}

// ended is the arguments of SettleRecord.
type ended struct {
	lease  store.RecordLease
	ending store.Ending
}

// startSettles settles the records in one group.
func (b *bed) startSettles(all ...ended) ([]error, []<-chan struct{}) {
	b.t.Helper()
	errs := make([]error, len(all))
	var calls []func(context.Context)
	for i, one := range all {
		calls = append(calls, func(ctx context.Context) { errs[i] = b.st.SettleRecord(ctx, one.lease, one.ending, nil) })
	}
	opener := store.RecordLease{ClaimID: newClaim(b.t).ID, Consumer: payments}
	return errs, b.together(func(ctx context.Context) { _ = b.st.SettleRecord(ctx, opener, store.Ending{}, nil) }, calls...)
}

func (b *bed) settle(all ...ended) []error {
	b.t.Helper()
	errs, over := b.startSettles(all...)
	b.wait(over...)
	return errs
}

// lease takes a new record alone.
func (b *bed) lease(claim store.RecordClaim) store.RecordLease {
	b.t.Helper()
	lease, held, err := b.st.Take(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	return lease
}

// in puts the schema into a statement.
func (b *bed) in(sql string) string { return strings.ReplaceAll(sql, "oncebox.", b.Schema+".") }

func (b *bed) exec(sql string, args ...any) {
	b.t.Helper()
	_, err := b.Pool.Exec(b.t.Context(), b.in(sql), args...)
	require.NoError(b.t, err)
}

func (b *bed) text(sql string, args ...any) (text string) {
	b.t.Helper()
	require.NoError(b.t, b.Pool.QueryRow(b.t.Context(), b.in(sql), args...).Scan(&text))
	return text
}

// row is a record without its identity, and with spans in place of its times.
func (b *bed) row(id dedup.ClaimID) string {
	b.t.Helper()
	return b.text(`
		SELECT (to_jsonb(r) - '{claim_id, idempotency_key, holder, created_at, began_at, locked_until, completed_at, expires_at, response_expires_at}'::text[])::text
			|| ROW(holder IS NULL, round(extract(epoch FROM locked_until - began_at) / 600),
				round(extract(epoch FROM nullif(expires_at, 'infinity') - completed_at) / 600),
				round(extract(epoch FROM response_expires_at - completed_at) / 600))::text
		FROM oncebox.idempotency_store AS r
		WHERE claim_id = $1`, [16]byte(id))
}

// hold runs a statement in a transaction that stays open until end is called, which rolls it back.
func (b *bed) hold(sql string, args ...any) (end func()) {
	b.t.Helper()
	tx, err := b.Pool.Begin(b.t.Context())
	require.NoError(b.t, err)
	end = sync.OnceFunc(func() { require.NoError(b.t, tx.Rollback(context.WithoutCancel(b.t.Context()))) })
	b.t.Cleanup(end)
	_, err = tx.Exec(b.t.Context(), b.in(sql), args...)
	require.NoError(b.t, err)
	return end
}

func newClaim(t *testing.T) store.RecordClaim {
	t.Helper()
	key := dedup.Key{Scope: "ada", ID: rand.Text()}
	id, err := dedup.NewClaimID(payments.Name, key)
	require.NoError(t, err)
	return anew(store.RecordClaim{Claim: store.Claim{ID: id, Consumer: payments}, Key: key, Lease: 20 * time.Minute})
}

// anew is the claim of another delivery.
func anew(claim store.RecordClaim) store.RecordClaim {
	_, _ = rand.Read(claim.Holder[:])
	return claim
}

// inEachMode runs a test with and without prepared statements.
func inEachMode(t *testing.T, test func(t *testing.T, b *bed)) {
	t.Helper()
	db := pgtest.Migrated(t)
	for _, mode := range []pgx.QueryExecMode{
		pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol,
	} {
		t.Run(mode.String(), func(t *testing.T) {
			test(t, setup(t, db, func(config *pgxpool.Config) { config.ConnConfig.DefaultQueryExecMode = mode }))
		})
	}
}
