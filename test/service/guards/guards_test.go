package guards_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// guard is a column of the table.
type guard string

const (
	brake    guard = "brake"
	contract guard = "contract"
	outages  guard = "outages"
	redrive  guard = "redrive"
	erasure  guard = "erasure"
	restores guard = "restore"
	traces   guard = "traces"
	stuck    guard = "stuck"
	pools    guard = "connections"
	waiting  guard = "waiting"
	causes   guard = "cause"
	renames  guard = "rename"
	reuse    guard = "reused key"
	horizons guard = "horizon"
	order    guard = "order"
	types    guard = "types"
)

var guards = map[guard]func(*bed){
	brake: brakes, contract: keepsItsContract, outages: outlastsAnOutage, redrive: redrives, erasure: erases, restores: holdsOldWork,
	traces: passesATraceOn, stuck: needsAnOperator, pools: takesFewConnections, waiting: endsAHandlerThatWaits, causes: logsTheCause,
	renames: refusesARename, reuse: keepsAReusedKey, horizons: outlastsItsBroker, order: holdsAnOrder, types: takesOnlyItsType,
}

func bug(context.Context, string) error { return errors.New("a bug") }

// brakes tries few messages of a backlog while all fail, and among them new ones.
func brakes(b *bed) {
	const backlog = 200
	b.fail(bug)
	b.start()
	b.place(b.t.Context(), backlog)
	b.awaitNeed(triage.Braking)
	before, _ := b.tried()
	b.until("it has tried two more", func() bool { orders, _ := b.tried(); return orders >= min(before+2, backlog) })
	orders, _ := b.tried()
	b.fail(nil)
	require.Less(b.t, orders, backlog)
	require.Contains(b.t, b.String(), feedback.BrakeOn)
	b.awaitBooks(backlog)
}

// keepsItsContract refuses a deployment that would leave a backlog behind.
func keepsItsContract(b *bed) {
	b.start()
	b.place(b.t.Context(), 1)
	b.awaitBooks(1)
	b.stop()
	require.NoError(b.t, b.db.Clock()(b.t.Context(), time.Hour)) // a function can't say that it has stopped
	b.orders = own("orders")
	require.ErrorContains(b.t, b.try(), "has read the topic")
}

// outlastsAnOutage has more runs than attempts.
func outlastsAnOutage(b *bed) {
	b.attempts = 2
	b.fail(func(context.Context, string) error {
		return &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	})
	b.start()
	b.place(b.t.Context(), 1)
	b.until("it has run thrice", func() bool { _, most := b.tried(); return most > b.attempts })
	b.fail(nil)
	b.awaitBooks(1)
}

// failsForGood has an order use up its only attempt.
func failsForGood(b *bed) {
	b.attempts = 1
	b.fail(bug)
	b.start()
	b.place(b.t.Context(), 1)
}

func redrives(b *bed) {
	failsForGood(b)
	letter := b.awaitLetter()
	b.fail(nil)
	_, err := b.s.Store().Redrive(b.t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "test", Why: "mended"}})
	require.NoError(b.t, err)
	b.count(`WITH due AS (UPDATE ` + b.db.Schema + `.outbox_delayed SET due_at = now()) SELECT 0`) // on NATS, a redrive waits for two minutes
	b.awaitBooks(1)
}

func needsAnOperator(b *bed) {
	if failsForGood(b); !b.alone {
		b.awaitNeed(triage.DeadLetters)
	} else {
		b.awaitNeed(triage.UnknownOutcomes)
	}
}

// erases finds what an entrance has stored of a person, which is a letter or an answer, and erases it.
func erases(b *bed) {
	if !b.alone {
		failsForGood(b)
		b.awaitLetter()
	} else {
		b.start()
		b.place(b.t.Context(), 1)
		b.awaitBooks(1)
	}
	b.stop()
	ctx, st := b.t.Context(), b.s.Store().(store.Erasing)
	find := func() (all []store.ErasureOrder) {
		places, err := st.Places(ctx)
		require.NoError(b.t, err)
		for _, place := range places {
			_, err := st.Search(ctx, place, nil, func(one store.Content) {
				for _, field := range one.Fields {
					if (one.Stays == "" || one.Stays == store.StaysUndelivered) && bytes.Contains(field.Value, []byte(customer)) {
						all = append(all, store.ErasureOrder{Place: place, Key: one.Key, Fields: map[string]string{field.Name: ""}, Who: "test", Why: "asked"})
					}
				}
			})
			require.NoError(b.t, err)
		}
		return all
	}
	found := find()
	require.NotEmpty(b.t, found)
	for _, one := range found {
		_, err := st.Erase(ctx, one)
		require.NoError(b.t, err)
	}
	require.Empty(b.t, find())
	require.NotContains(b.t, b.String(), customer)
}

// holdsOldWork pays nothing whose first cause may be older than a restore.
func holdsOldWork(b *bed) {
	b.pays = true
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b.t, err)
	require.NoError(b.t, servicestate.DeclareRestore(b.t.Context(), roles.Of(st), time.Now().Add(-time.Hour), true))
	b.start()
	ctx := b.t.Context()
	if b.door == nil { // a request does not show its age
		ctx = restore.PassOn(ctx, time.Now().Add(-2*time.Hour))
	}
	b.place(ctx, 1)
	require.True(b.t, parked.IsRestored(b.awaitLetter().Reason))
}

func passesATraceOn(b *bed) {
	seen, sent := make(chan trace.TraceID, 100), trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{7}, TraceFlags: trace.FlagsSampled}
	b.fail(func(ctx context.Context, _ string) error {
		seen <- trace.SpanContextFromContext(ctx).TraceID()
		return nil
	})
	b.start()
	b.place(trace.ContextWithSpanContext(b.t.Context(), trace.NewSpanContext(sent)), 1)
	if found := await.Receive(b.t, patience, seen, "no order has come"); b.name == "jobs" { // a run begins its trace
		require.True(b.t, found.IsValid())
	} else {
		require.Equal(b.t, sent.TraceID, found)
	}
}

// takesFewConnections keeps to its pool, with one for its contracts and two that listen: for the relay, and for topics in Postgres.
func takesFewConnections(b *bed) {
	b.fail(func(context.Context, string) error {
		assert.LessOrEqual(b.t, b.count(`SELECT count(*) FROM pg_stat_activity WHERE application_name = $1`, b.consumer), connections+3)
		return nil
	})
	b.start()
	b.place(b.t.Context(), 10*connections)
	b.awaitBooks(10 * connections)
}

func endsAHandlerThatWaits(b *bed) {
	var ended atomic.Bool
	b.timeout = time.Second
	b.fail(func(ctx context.Context, _ string) error {
		if ended.Load() {
			return nil
		}
		<-ctx.Done()
		ended.Store(true)
		return ctx.Err()
	})
	b.start()
	b.place(b.t.Context(), 1)
	b.awaitBooks(1)
}

func logsTheCause(b *bed) {
	b.fail(func(ctx context.Context, _ string) (err error) {
		if tx, missing := postgres.TxFrom(ctx); missing == nil {
			_, err = tx.Exec(ctx, `SELECT FROM missing_table`)
		} else {
			_, err = b.db.Pool.Exec(ctx, `SELECT FROM missing_table`)
		}
		return err
	})
	b.start()
	b.place(b.t.Context(), 1)
	cause := "missing_table"
	if b.name == "leased endpoints" { // the guard knows only what its handler has answered
		cause = "answered 500"
	}
	b.until("the log has the cause", func() bool { return strings.Contains(b.String(), cause) })
}
