package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// benchFlags set the size of a run.
type benchFlags struct {
	connections, intents, deliveries int
	longest                          time.Duration
}

func (f benchFlags) validate() error {
	const mostConnections, mostDeliveries = 200, 5_000_000
	switch {
	case f.connections < 1 || f.connections > mostConnections:
		return cli.WrongUse("--connections is not from 1 to %d", mostConnections)
	case f.intents < 1 || f.deliveries < 1 || f.intents > mostDeliveries/f.deliveries:
		return cli.WrongUse("--intents times --deliveries is not from 1 to %d", mostDeliveries)
	case f.longest <= 0 || f.longest > time.Hour:
		return cli.WrongUse("--for is not between 0 and 1h")
	}
	return nil
}

// benchView is what a bench has measured.
type benchView struct {
	Intents    int       `json:"intents"`
	Deliveries int       `json:"deliveries"`
	Took       cli.Age   `json:"took_seconds"`
	Rate       cli.Rate  `json:"deliveries_per_second"`
	Claims     timesView `json:"claims"`
	Duplicates timesView `json:"duplicates"`
	Failed     int       `json:"failed"`
	// LeastEffects and MostEffects are the extremes over all intents. Both must be 1.
	LeastEffects int64 `json:"least_effects_per_intent"`
	MostEffects  int64 `json:"most_effects_per_intent"`
}

// timesView summarises the latency of deliveries.
type timesView struct {
	Count int     `json:"count"`
	Half  seconds `json:"p50_seconds"`
	Most  seconds `json:"p99_seconds"`
}

// seconds is a short duration, printed as 1.234ms.
type seconds time.Duration

func (s seconds) String() string { return time.Duration(s).Round(time.Microsecond).String() }

// MarshalJSON gives seconds.
func (s seconds) MarshalJSON() ([]byte, error) { return cli.Age(s).MarshalJSON() }

func benchCommand() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use: "bench", Short: "Load-test this database with concurrent duplicates", Args: cli.NoArguments,
		Long: "Load-test this database with concurrent duplicates. Each intent is delivered several times to a\n" +
			"handler that writes a row. The command then checks that each intent has exactly one row.\n\n" +
			"It uses its own consumer, oncebox-bench, and removes its data afterwards. The load affects other\n" +
			"clients of the database. The role must be allowed to create a table in the schema.",
	}
	command.Flags().IntVar(&flags.connections, "connections", 8, "number of connections, and of concurrent deliveries")
	command.Flags().IntVar(&flags.intents, "intents", 2000, "number of intents")
	command.Flags().IntVar(&flags.deliveries, "deliveries", 5, "deliveries of each intent")
	command.Flags().DurationVar(&flags.longest, "for", 30*time.Second, "stop after this long, even if deliveries remain")
	cli.SessionFlags(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		if err := flags.validate(); err != nil {
			return err
		}
		return inDatabase(command, int32(flags.connections), func(db *database) error {
			return runBench(command.Context(), cli.PageOf(command), db, flags)
		})
	}
	return cli.AsksOne(command)
}

func runBench(ctx context.Context, page cli.Page, db *database, flags benchFlags) (err error) {
	b, err := newBench(ctx, db, flags)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.remove(ctx)) }()
	view, err := b.run(ctx)
	if err != nil {
		return err
	}
	err = page.Print(view,
		fmt.Sprintf("%s of %s in %v: %.0f a second, %d failed",
			cli.Agreeing(view.Deliveries, "delivery", "deliveries"), cli.Counted(view.Intents, "intent"), view.Took, view.Rate, view.Failed),
		cli.Table{
			{"", "COUNT", "P50", "P99"},
			{"claims", view.Claims.Count, view.Claims.Half, view.Claims.Most},
			{"duplicates", view.Duplicates.Count, view.Duplicates.Half, view.Duplicates.Most},
		},
		fmt.Sprintf("effects per intent: %d to %d", view.LeastEffects, view.MostEffects))
	switch {
	case err != nil:
		return err
	case view.MostEffects > 1 || view.Intents > 0 && view.LeastEffects != 1:
		return errors.New("an intent has not taken effect exactly once: please report this")
	case view.Failed > 0:
		return fmt.Errorf("%s failed: %w", cli.Agreeing(view.Failed, "delivery", "deliveries"), b.failure)
	}
	return nil
}

const benchName = "oncebox-bench"

// The statements of a bench. Its table also prevents concurrent runs.
const (
	makeEffects  = `CREATE TABLE oncebox.bench_effect (intent integer NOT NULL)`
	insertEffect = `INSERT INTO oncebox.bench_effect (intent) VALUES ($1)`
	countEffects = `
SELECT count(*), coalesce(min(effects), 0), coalesce(max(effects), 0)
FROM (SELECT count(*) AS effects FROM oncebox.bench_effect GROUP BY intent) AS counted`

	dropEffects = `DROP TABLE oncebox.bench_effect`
	dropClaims  = `DELETE FROM oncebox.inbox WHERE claim_id = ANY ($1::uuid[])`
	dropReports = `DELETE FROM oncebox.report WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)`
	dropBench   = `DELETE FROM oncebox.consumer WHERE name = $1 AND NOT shadow`
)

// duplicateTable is the SQLSTATE of a table that is there already.
const duplicateTable = "42P07"

// bench delivers intents several times at once.
type bench struct {
	*database
	flags    benchFlags
	consumer *consumer.Consumer
	name     string // of this run, in the keys
	issued   atomic.Int64

	mu                 sync.Mutex
	claims, duplicates []time.Duration
	taken              map[int]bool // intents that are said to have taken effect
	failed             int
	failure            error // the first
}

func newBench(ctx context.Context, db *database, flags benchFlags) (*bench, error) {
	with, err := consumer.New(db.Store, consumer.Config{Name: benchName, Key: consumer.NoMessages(), Retention: time.Hour})
	if err != nil {
		return nil, err
	}
	b := &bench{database: db, flags: flags, consumer: with, name: rand.Text(), taken: make(map[int]bool)}
	_, err = db.pool.Exec(ctx, b.in(makeEffects))
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && refused.Code == duplicateTable {
		return nil, fmt.Errorf("another bench is running; if it was killed: %s", b.in(dropEffects))
	}
	if err != nil {
		return nil, fmt.Errorf("make table for the effects: %w", err)
	}
	return b, nil
}

func (b *bench) key(intent int) dedup.Key {
	return dedup.Key{Scope: dedup.Global, ID: fmt.Sprintf("%s-%d", b.name, intent)}
}

// run delivers until it is done or time runs out. An intent's deliveries are issued consecutively, so that the
// connections compete for it.
func (b *bench) run(ctx context.Context) (benchView, error) {
	began := time.Now()
	end := began.Add(b.flags.longest)
	all := int64(b.flags.intents) * int64(b.flags.deliveries)
	var workers sync.WaitGroup
	for range b.flags.connections {
		workers.Go(func() {
			for ctx.Err() == nil && time.Now().Before(end) {
				number := b.issued.Add(1) - 1
				if number >= all {
					return
				}
				b.deliver(ctx, int(number/int64(b.flags.deliveries)))
			}
		})
	}
	workers.Wait()
	took := time.Since(began)
	if ctx.Err() != nil {
		return benchView{}, ctx.Err()
	}
	view := benchView{
		Intents: len(b.taken), Deliveries: len(b.claims) + len(b.duplicates) + b.failed, Took: cli.Age(took),
		Claims: timesOf(b.claims), Duplicates: timesOf(b.duplicates), Failed: b.failed,
	}
	view.Rate = cli.Rate(float64(view.Deliveries) / took.Seconds())
	var intents int
	if err := b.pool.QueryRow(ctx, b.in(countEffects)).Scan(&intents, &view.LeastEffects, &view.MostEffects); err != nil {
		return view, fmt.Errorf("count effects: %w", err)
	}
	if intents < len(b.taken) {
		view.LeastEffects = 0 // an intent that was reported as handled has no row
	}
	return view, nil
}

func (b *bench) deliver(ctx context.Context, intent int) {
	began := time.Now()
	verdict, err := b.consumer.Do(ctx, b.key(intent), func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, b.in(insertEffect), intent)
		return err
	})
	took := time.Since(began)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err != nil:
		b.failed++
		if b.failure == nil {
			b.failure = err
		}
		return
	case verdict == dedup.Proceed:
		b.claims = append(b.claims, took)
	default:
		b.duplicates = append(b.duplicates, took)
	}
	b.taken[intent] = true
}

func timesOf(took []time.Duration) timesView {
	if len(took) == 0 {
		return timesView{}
	}
	slices.Sort(took)
	return timesView{Count: len(took), Half: seconds(took[len(took)/2]), Most: seconds(took[len(took)*99/100])}
}

// removeTimeout is ample for deleting a bench's data.
const removeTimeout = time.Minute

// remove deletes everything that the bench created, even after an interrupt.
func (b *bench) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	const batch = 10_000
	intents := min(int(b.issued.Load())/b.flags.deliveries+1, b.flags.intents)
	ids := make([]string, 0, batch)
	for intent := range intents {
		id, err := dedup.NewClaimID(benchName, b.key(intent))
		if err != nil {
			return err
		}
		if ids = append(ids, id.String()); len(ids) == batch || intent == intents-1 {
			if _, err := b.pool.Exec(ctx, b.in(dropClaims), ids); err != nil {
				return fmt.Errorf("remove claims: %w", err)
			}
			ids = ids[:0]
		}
	}
	for _, one := range []string{dropReports, dropBench} {
		if _, err := b.pool.Exec(ctx, b.in(one), benchName); err != nil {
			return fmt.Errorf("remove consumer: %w", err)
		}
	}
	if _, err := b.pool.Exec(ctx, b.in(dropEffects)); err != nil {
		return fmt.Errorf("remove effects: %w", err)
	}
	return nil
}
