package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"
)

const dbosSchema = "oncebox_peers_dbos"

// dbosRunner runs workflows in the quickest way that was found. They are started directly: one
// that goes over a queue is written once more. Their steps are transactions of a data source on
// the pool of DBOS's own tables, which makes a step one transaction; a plain step is two, and
// may run twice.
type dbosRunner struct {
	root   dbos.Context
	source *dbos.DataSource
	atOnce int
}

func openDBOS(ctx context.Context, pool *pgxpool.Pool, atOnce int) (runner, error) {
	if _, err := pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+dbosSchema+` CASCADE`); err != nil {
		return nil, err
	}
	root, err := dbos.NewContext(ctx, dbos.Config{
		AppName: "peers", ApplicationVersion: "1", SystemDBPool: pool, DatabaseSchema: dbosSchema, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return nil, err
	}
	source, err := dbos.NewDataSource(root, pool)
	if err != nil {
		return nil, err
	}
	d := &dbosRunner{root: root, source: source, atOnce: atOnce}
	dbos.RegisterWorkflow(root, d.checkout, dbos.WithWorkflowName("checkout"))
	return d, dbos.Launch(root)
}

func (d *dbosRunner) run(_ context.Context, all []order) error {
	var group errgroup.Group
	group.SetLimit(d.atOnce)
	for _, o := range all {
		group.Go(func() error {
			workflow, err := dbos.RunWorkflow(d.root, d.checkout, o, dbos.WithWorkflowID(fmt.Sprintf("order-%d", o.ID)))
			if err != nil {
				return err
			}
			_, err = workflow.GetResult()
			return err
		})
	}
	return group.Wait()
}

func (d *dbosRunner) close() error { return dbos.Shutdown(d.root, 30*time.Second) }

// checkout is the saga as a workflow. It reports whether the order was placed.
func (d *dbosRunner) checkout(ctx dbos.Context, o order) (bool, error) {
	if err := d.step(ctx, "reserve", reserve, o); err != nil {
		return false, err
	}
	if err := d.step(ctx, "charge", charge, o); err != nil {
		return false, err
	}
	if err := d.step(ctx, "confirm", confirm, o); err == nil {
		return true, nil
	}
	if err := d.step(ctx, "refund", refund, o); err != nil {
		return false, err
	}
	return false, d.step(ctx, "release", release, o)
}

func (d *dbosRunner) step(ctx dbos.Context, name string, do func(context.Context, exec, order) error, o order) error {
	_, err := dbos.RunAsTransaction(ctx, d.source, func(ctx context.Context, tx dbos.Tx) (bool, error) {
		return true, do(ctx, func(ctx context.Context, sql string, args ...any) (int64, error) {
			result, err := tx.Exec(ctx, sql, args...)
			if err != nil {
				return 0, err
			}
			return result.RowsAffected()
		}, o)
	}, dbos.WithStepName(name))
	return err
}
