//go:build failpoint

package crash_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	// crowdVariable tells a worker of the crowd where it works.
	crowdVariable = "ONCEBOX_CRASH_CROWD"
	// instancesVariable says how many instances come at once.
	instancesVariable = "ONCEBOX_SAGA_INSTANCES"
)

// crowd is many instances in one schema.
type crowd struct{ DSN, Schema string }

// guest is an instance's data. Its last step fails for good if it is Refused.
type guest struct {
	Name    string
	Refused bool
}

func (c crowd) open(ctx context.Context) (*pgxpool.Pool, *postgres.Store, *saga.Saga[guest], error) {
	pool, err := pgxpool.New(ctx, c.DSN)
	if err != nil {
		return nil, nil, nil, err
	}
	st, err := postgres.New(pool, postgres.Config{Schema: c.Schema})
	if err != nil {
		return nil, nil, nil, err
	}
	quick := saga.Retry{MaxAttempts: 20, First: time.Millisecond, Longest: 10 * time.Millisecond}
	visit, err := saga.New(st, saga.Definition[guest]{Name: "visit", Steps: []saga.Step[guest]{
		{Name: "reserve", Do: c.notes(reserved), Compensate: c.notes(released), Retry: quick},
		{Name: "charge", Do: c.notes(charged), Compensate: c.notes(refunded), Retry: quick},
		{Name: "confirm", Do: c.notes(confirmed), Retry: quick},
	}})
	return pool, st, visit, err
}

// notes writes an effect, and fails now and then when it has.
func (c crowd) notes(effect string) saga.Action[guest] {
	insert := `INSERT INTO ` + pgx.Identifier{c.Schema, "effect"}.Sanitize() + ` (order_id) VALUES ($1)`
	return saga.Local(func(ctx context.Context, g *guest) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, insert, g.Name+effect)
		switch {
		case err == nil && effect == confirmed && g.Refused:
			return dedup.Permanent(errors.New("the house is full"))
		case err == nil && rand.IntN(10) == 0:
			return errors.New("not yet")
		}
		return err
	})
}

// attend works on the crowd's instances until all have ended.
func attend(ctx context.Context) error {
	var c crowd
	if err := json.Unmarshal([]byte(os.Getenv(crowdVariable)), &c); err != nil {
		return err
	}
	pool, st, visit, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer pool.Close()
	runner, err := saga.NewRunner(st, saga.RunnerConfig{PollMax: pollMax}, visit)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running errgroup.Group
	running.Go(func() error { return runner.Run(ctx) })
	running.Go(func() error {
		defer stop()
		for {
			live, err := st.ListSagas(ctx, "visit", store.SagasLive, 0, 1)
			if err != nil || len(live) == 0 {
				return err
			}
			time.Sleep(pollMax) // a process that only waits
		}
	})
	return running.Wait()
}

// Two processes share the instances, half of which are refused at their last step.
func TestSaga_TwoProcessesFinishACrowdAndTheBooksBalance(t *testing.T) {
	t.Parallel()
	instances := 1000
	if said := os.Getenv(instancesVariable); said != "" {
		var err error
		instances, err = strconv.Atoi(said)
		require.NoError(t, err)
	}
	db := pgtest.Migrated(t)
	_, err := db.Pool.Exec(t.Context(), `CREATE TABLE `+pgx.Identifier{db.Schema, "effect"}.Sanitize()+` (order_id text NOT NULL)`)
	require.NoError(t, err)
	c := crowd{db.DSN, db.Schema}
	pool, st, visit, err := c.open(t.Context())
	require.NoError(t, err)
	defer pool.Close()

	// Whoever reads for long keeps the database from forgetting what is done.
	reading, err := pool.BeginTx(t.Context(), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	require.NoError(t, err)
	defer func() { _ = reading.Rollback(context.WithoutCancel(t.Context())) }()
	_, err = reading.Exec(t.Context(), `SELECT count(*) FROM pg_class`)
	require.NoError(t, err)

	var opening errgroup.Group
	opening.SetLimit(8)
	refused, random := 0, rand.New(rand.NewPCG(extent.Seed(t), 0))
	for i := range instances {
		g := guest{Name: fmt.Sprint("guest ", i), Refused: random.IntN(2) == 0}
		if g.Refused {
			refused++
		}
		opening.Go(func() error {
			_, err := visit.Start(t.Context(), dedup.Key{Scope: dedup.Global, ID: g.Name}, g)
			return err
		})
	}
	require.NoError(t, opening.Wait())

	began := time.Now()
	var working errgroup.Group
	for range 2 {
		working.Go(child.Self(t.Context(), child.JSON(crowdVariable, c)).Run)
	}
	require.NoError(t, working.Wait())
	took := time.Since(began)

	parked, err := st.ListSagas(t.Context(), "visit", store.SagasParked, 0, 1)
	require.NoError(t, err)
	require.Empty(t, parked)
	require.Equal(t, map[string]int{"COMPLETED": instances - refused, "ROLLED_BACK": refused},
		db.Counts(t, `SELECT status, count(*)::int FROM %s GROUP BY 1`, "saga"))
	require.Equal(t, map[string]int{reserved: instances, charged: instances, confirmed: instances - refused, released: refused, refunded: refused},
		db.Counts(t, `SELECT regexp_replace(order_id, '^guest [0-9]+', ''), count(DISTINCT order_id)::int FROM %s GROUP BY 1`, "effect"))
	require.Equal(t, map[string]int{"once": 3*instances + refused},
		db.Counts(t, `SELECT CASE WHEN times = 1 THEN 'once' ELSE 'more' END, count(*)::int FROM (SELECT count(*) AS times FROM %s GROUP BY order_id) AS effect GROUP BY 1`, "effect"))
	t.Logf("RESULT processes=2 sagas=%d completed=%d rolled_back=%d doubled=0 a_second=%.0f", instances, instances-refused, refused, float64(instances)/took.Seconds())
}
