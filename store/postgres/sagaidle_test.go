package postgres_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/idle"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

const idlePoll = 10 * time.Millisecond

// idleRunner runs three sagas, and traces their statements.
type idleRunner struct {
	*testing.T
	db           *pgtest.DB
	elsewhere    *saga.Saga[int] // the last of them, in another process
	steps, takes atomic.Int64
	quiet        atomic.Int64 // shared polls since any other statement
	poll         atomic.Value // the last one with the conditions of both loops
}

func (r *idleRunner) note(sql string) {
	if strings.Contains(sql, "timer.takes + 1") {
		r.takes.Add(1)
	}
	switch strings.Count(sql, ") IS TRUE") {
	case 0:
		r.quiet.Store(0)
	case 2:
		r.poll.Store(sql)
		r.quiet.Add(1)
	}
}

func (r *idleRunner) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.note(data.SQL)
	return ctx
}

func (r *idleRunner) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	for _, one := range data.Batch.QueuedQueries {
		r.note(one.SQL)
	}
	return ctx
}

func (*idleRunner) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*idleRunner) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*idleRunner) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData)     {}

// newIdleRunner returns when the runner has run an instance that another process started, and rests again.
func newIdleRunner(t *testing.T) *idleRunner {
	t.Helper()
	r := &idleRunner{T: t, db: setup(t)}
	var all []saga.Runnable
	for i := range 3 {
		one, err := saga.New(open(t, r.db), saga.Definition[int]{Name: fmt.Sprint("saga", i), Steps: []saga.Step[int]{
			{Name: "count", Do: saga.Local(func(context.Context, *int) error { r.steps.Add(1); return nil })},
		}})
		require.NoError(t, err)
		all, r.elsewhere = append(all, one), one
	}
	st := connect(t, r.db, func(config *pgxpool.Config) { config.MaxConns, config.ConnConfig.Tracer = 2, r })
	runner, err := saga.NewRunner(st, saga.RunnerConfig{PollMax: idlePoll, LookAgain: idlePoll, Logger: slog.New(slog.DiscardHandler)}, all...)
	require.NoError(t, err)
	ended := make(chan error)
	go func() { ended <- runner.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-ended) })
	r.rests()
	_, err = r.elsewhere.Start(t.Context(), dedup.Key{Scope: dedup.Global, ID: "first"}, 0)
	require.NoError(t, err)
	r.reaches(&r.steps, 1)
	r.rests()
	return r
}

func (r *idleRunner) reaches(count *atomic.Int64, least int64) {
	r.Helper()
	require.Eventually(r, func() bool { return count.Load() >= least }, patience, time.Millisecond)
}

func (r *idleRunner) rests() {
	r.Helper()
	r.quiet.Store(0)
	r.reaches(&r.quiet, 10)
}

// startWith commits an instance together with a change of its timer.
func (r *idleRunner) startWith(change string) {
	r.Helper()
	unit, ctx := take(r.T, open(r.T, r.db), "second")
	_, err := r.elsewhere.Start(ctx, dedup.Key{Scope: dedup.Global, ID: "second"}, 0)
	require.NoError(r, err)
	tx, err := postgres.TxFrom(ctx)
	require.NoError(r, err)
	changed, err := tx.Exec(ctx, `UPDATE `+table(r.db, "saga_timer")+` SET `+change)
	require.NoError(r, err)
	require.EqualValues(r, 1, changed.RowsAffected())
	require.NoError(r, unit.Commit(r.Context()))
}

func TestIdleRunner_WakesFor(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"a timer that falls due":    `due_at = due_at + interval '300 ms'`,
		"a lease that runs out":     `due_at = due_at + interval '300 ms', takes = 1, vain = 1, seen = 1`,
		"a suspect below the floor": `due_at = due_at - interval '1 hour', takes = 2, vain = 2, seen = 1`,
		"a timer below the floor":   `due_at = due_at - interval '1 hour'`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newIdleRunner(t)
			r.startWith(change)
			r.reaches(&r.steps, 2)
			r.rests()
		})
	}
}

func TestIdleRunner_KeepsItsPaceForWhatItCannotTake(t *testing.T) {
	t.Parallel()
	r := newIdleRunner(t)
	began, before := time.Now(), r.takes.Load()
	r.startWith(`definition = 2`)
	r.reaches(&r.takes, before+3*51)
	require.GreaterOrEqual(t, time.Since(began), 50*idlePoll)
}

func TestIdleRunner_SkipsWaitingAndDeletedTimers(t *testing.T) {
	t.Parallel()
	r := newIdleRunner(t)
	old, err := r.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, old.Rollback(t.Context())) }()
	_, err = old.Exec(t.Context(), `SELECT pg_current_xact_id()`)
	require.NoError(t, err)
	timers := table(r.db, "saga_timer")
	fill := `INSERT INTO ` + timers + ` (saga_id, due_at, generation, definition, consumer)
		SELECT gen_random_uuid(), now() + n * interval '1 hour', 1, 1, id
		FROM generate_series(-20000, 20000) AS n, ` + table(r.db, "consumer") + ` WHERE name = 'saga2' AND n <> 0;
		DELETE FROM ` + timers + ` WHERE due_at < now()`
	for _, sql := range []string{fill, `ANALYZE ` + timers} {
		_, err = r.db.Pool.Exec(t.Context(), sql)
		require.NoError(t, err)
		var plan string
		require.NoError(t, old.QueryRow(t.Context(), fmt.Sprint(`EXPLAIN (ANALYZE, BUFFERS, FORMAT YAML) `, r.poll.Load())).Scan(&plan))
		pages, err := strconv.Atoi(regexp.MustCompile(`Shared Hit Blocks: (\d+)`).FindStringSubmatch(plan)[1])
		require.NoError(t, err)
		require.Less(t, pages, 60, plan)
	}
}

func TestIdleRunner_PollsAWrapper(t *testing.T) {
	t.Parallel()
	require.Nil(t, idle.WaitOf(struct{ *postgres.Store }{open(t, setup(t))}))
}
