package growth_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// few is the most rows that a statement may read, unless it has a job.
const few = 1000

// job is why a statement reads more than a few rows, and how many it may.
type job struct {
	rows int
	why  string
}

// whole is a table, with the scene's own rows.
const whole = many + few

var allowed = map[string]job{
	"admin.ConsumerStates": {6 * store.MaxCount, "counts up to 10,000 of each kind"},
	"flow.listDeferrals":   {5 * store.MaxCount, "counts up to 10,000 of each kind"},
	"flow.listLanes":       {store.MaxCount + few, "looks among up to 10,000 held keys for those of a consumer"},
	"relay.outboxState":    {2 * store.MaxCount, "counts up to 10,000 of each kind"},
	"relay.countDelayed":   {store.MaxCount, "counts up to 10,000"},
	"flow.freeLanes":       {5000, "a page of 2,000 lanes, with their letters"},
	"flow.sleepingLanes":   {2000, "a page of 2,000 lanes"},
	"erasure SELECT":       {35_000, "a page of 1,000 rows, with what keeps each"},

	"relay.heldKeys":            {many/store.Buckets + few, "returns each blocked key of a bucket"},
	"records.unresolvedRecords": {many/20 + few, "sorts the unknown outcomes"},
	"records.chooseUnresolved":  {many/20 + few, "sorts the unknown outcomes"},
	"records.chooseEnded":       {whole, "an operator's search of the latest 100,000 records"},
	"records.busiestScopes":     {2 * whole, "ranks the last hour's scopes"},

	"sweep.deleteRemains": {whole, "sweeps a table that has no index on time"},
	"sweep.countRemains":  {whole, "a sweeper's dry run"},
	"sweep.countClaims":   {whole, "a sweeper's dry run"},
	"sweep.countAnswers":  {whole, "a sweeper's dry run"},
	"sweep.countSagas":    {whole, "a sweeper's dry run"},
	"relay.slotPassed":    {whole, "checks a table before it is emptied"},
	"relay.countSlot":     {whole, "counts a table before it is emptied"},

	"admin.countRead":        {whole, "a sweeper's dry run"},
	"admin.listGroups":       {2*store.MaxCount + few, "counts up to 10,000 rows of each group"},
	"admin.deleteRead":       {2*5000 + few, "a page of 5,000 rows"},
	"sqlqueue.findFirst":     {many/20 + few, "passes a queue's acked rows, which Watermill's index includes"},
	"sqlqueue.takeFromQueue": {many/20 + few, "passes them too, until findFirst has run twice"},

	"relay.keepUnpublished":   {whole, "resets the outbox"},
	"relay.passIDs":           {2 * whole, "resets the outbox"},
	"relay.passRows":          {whole, "resets the outbox"},
	"relay.resetTicks":        {whole, "resets the outbox"},
	"relay.dropSharedDelayed": {2 * whole, "splits the outbox"},
	"relay.dropSharedParked":  {whole, "splits the outbox"},
}

var (
	reporting = flag.Bool("report", false, "print the rows read by each statement, and count the statements of an idle service")
	report    strings.Builder
)

func TestMain(m *testing.M) {
	m.Run()
	fmt.Print(report.String())
}

func TestStatements_DoNotReadInProportionToATable(t *testing.T) {
	m := newMeter(templates(t))
	t.Run("analyzed", func(t *testing.T) {
		t.Run("when emptied", func(t *testing.T) { grow(t, m, false) })
		t.Run("with a few rows", func(t *testing.T) { grow(t, m, true) })
		t.Run("topics when emptied", func(t *testing.T) { growBroker(t, m, false) })
		t.Run("topics with a few rows", func(t *testing.T) { growBroker(t, m, true) })
	})
	for i, one := range m.templates {
		if !m.reached[i] {
			t.Errorf("%s never runs: call it in scene_test.go or broker_test.go", one.name)
		}
	}
	assert.Empty(t, m.compiled, "the planner's penalties have turned JIT on")
	for name := range allowed {
		assert.NotNil(t, m.most[name], "%s is in allowed, but is no statement", name)
	}
	proportional := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(m.most)) {
		for in := warm; in <= analyzed && !proportional[name]; in++ {
			if read := m.most[name][in]; read.rows > cmp.Or(allowed[name].rows, few) {
				t.Errorf("%s, %s, reads %d rows%s", name, in, read.rows, read.scans)
				proportional[name] = true
			}
		}
	}
	if *reporting {
		tabulate(m)
		fmt.Fprintf(&report, "statements a minute of an idle service with a saga: %d, and %d while 100 instances wait\n", idlePerMinute(t, waiting(0)), idlePerMinute(t, waiting(100)))
		fmt.Fprintf(&report, "GROWTH statements=%d proportional=%d idle_per_minute=%d\n", len(m.most), len(proportional), idlePerMinute(t))
	}
}

func tabulate(m *meter) {
	const line = "%-40s %9v %9v %9v  %s\n"
	fmt.Fprintf(&report, line, "most rows read by", warm, fresh, analyzed, "its job")
	for _, name := range slices.Sorted(maps.Keys(m.most)) {
		rows := func(in state) any {
			if read, ran := m.most[name][in]; ran {
				return read.rows
			}
			return "-"
		}
		fmt.Fprintf(&report, line, name, rows(warm), rows(fresh), rows(analyzed), allowed[name].why)
	}
}

// grow takes a database through all states, with a store on pgx and one on database/sql.
func grow(t *testing.T, m *meter, used bool) {
	t.Parallel()
	dsn := pgtest.Installed(t)
	owner := connect(t, dsn, `SET search_path = oncebox`, nil)
	for _, table := range tables(t, owner) {
		must(owner.Exec(t.Context(), `ALTER TABLE `+table+` SET (autovacuum_enabled = off)`))
	}
	config := postgres.Config{Logger: slog.New(slog.DiscardHandler)}
	var now atomic.Int32
	open := func(plans string) []scene {
		pool := func(changes ...func(*pgxpool.Config)) *pgxpool.Pool {
			return connect(t, dsn, explainAll+`; SET plan_cache_mode = `+plans, func(_ *pgconn.PgConn, notice *pgconn.Notice) {
				m.note(state(now.Load()), notice.Message)
			}, changes...)
		}
		spare := must(postgres.New(pool(func(config *pgxpool.Config) { config.MaxConns = 2 }), config))
		std, sink := stdlib.OpenDBFromPool(pool()), pool()
		t.Cleanup(func() { std.Close() })
		return []scene{{t, must(postgres.New(pool(), config)), spare, owner, sink}, {t, must(postgres.NewSQL(std, config)), spare, owner, sink}}
	}
	play := func(in state, scenes ...scene) {
		now.Store(int32(in))
		for _, one := range scenes {
			one.play(t.Context())
		}
	}
	const analyze = `SET default_statistics_target = 10; ANALYZE` // a smaller sample, for speed

	play(small, open("auto")[0])
	for table := range rows {
		if !used { // the planner then expects no rows, however many pages the table gets
			must(owner.Exec(t.Context(), `DELETE FROM `+table))
		}
	}
	must(owner.Exec(t.Context(), compactCursors))
	must(owner.Exec(t.Context(), analyze))
	cached := open("force_generic_plan") // as the server may choose to after five runs
	play(small, cached...)
	fill(t, owner)
	play(warm, cached...)
	restarted := open("auto")[0]
	play(fresh, restarted, open("force_generic_plan")[0])
	if used {
		must(owner.Exec(t.Context(), analyze))
		play(analyzed, restarted, cached[0])
		restarted.emptyOutbox(t.Context())
	}
}

// connect returns a pool of one connection, which begins with setup.
func connect(t *testing.T, dsn, setup string, notice pgconn.NoticeHandler, changes ...func(*pgxpool.Config)) *pgxpool.Pool {
	config := must(pgxpool.ParseConfig(dsn))
	config.MaxConns, config.ConnConfig.OnNotice, config.ConnConfig.StatementCacheCapacity = 1, notice, 2000
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, setup)
		return err
	}
	for _, change := range changes {
		change(config)
	}
	pool := must(pgxpool.NewWithConfig(t.Context(), config))
	t.Cleanup(func() {
		if pool.Stat().AcquiredConns() == 0 { // Close would wait for that of a scene that has failed
			pool.Close()
		}
	})
	return pool
}

// check and the musts keep a scene at one line for each call.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func must2[T, U any](value T, _ U, err error) T { return must(value, err) }
