package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

const oursSchema = "oncebox_peers_sagas"

// oursRunner starts instances while a runner works on them.
type oursRunner struct {
	checkout *saga.Saga[order]
	atOnce   int
	ended    chan error // one for each instance: an error when it is parked
	closing  <-chan struct{}
	stop     func() error
}

func openOurs(ctx context.Context, pool *pgxpool.Pool, atOnce int) (runner, error) {
	if _, err := pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+oursSchema+` CASCADE`); err != nil {
		return nil, err
	}
	err := pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: oursSchema})
	})
	if err != nil {
		return nil, err
	}
	st, err := postgres.New(pool, postgres.Config{Schema: oursSchema})
	if err != nil {
		return nil, err
	}
	r := &oursRunner{atOnce: atOnce, ended: make(chan error, 1000)}
	r.checkout, err = saga.New(st, saga.Definition[order]{
		Name: "checkout",
		Steps: []saga.Step[order]{
			{Name: "reserve", Do: local(reserve), Compensate: local(release)},
			{Name: "charge", Do: local(charge), Compensate: local(refund)},
			{Name: "confirm", Do: local(confirm)},
		},
	})
	if err != nil {
		return nil, err
	}
	works, err := saga.NewRunner(st, saga.RunnerConfig{Concurrency: atOnce, OnEvent: r.hear}, r.checkout)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	r.closing = ctx.Done()
	var group errgroup.Group
	group.Go(func() error { return works.Run(ctx) })
	r.stop = func() error {
		cancel()
		return group.Wait()
	}
	return r, nil
}

func (r *oursRunner) hear(_ context.Context, e saga.Event) {
	var err error
	switch {
	case e.Status.Parked():
		err = fmt.Errorf("an instance is parked at step %s: %w", e.Step, e.Err)
	case !e.Status.Ended():
		return
	}
	select {
	case r.ended <- err:
	case <-r.closing:
	}
}

func (r *oursRunner) run(ctx context.Context, all []order) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(r.atOnce + 1)
	group.Go(func() error {
		for range all {
			select {
			case err := <-r.ended:
				if err != nil {
					return err
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	for _, o := range all {
		group.Go(func() error {
			_, err := r.checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: fmt.Sprintf("order-%d", o.ID)}, o)
			return err
		})
	}
	return group.Wait()
}

func (r *oursRunner) close() error { return r.stop() }

// local makes an action of a step.
func local(do func(context.Context, exec, order) error) saga.Action[order] {
	return saga.Local(func(ctx context.Context, o *order) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		err = do(ctx, func(ctx context.Context, sql string, args ...any) (int64, error) {
			tag, err := tx.Exec(ctx, sql, args...)
			return tag.RowsAffected(), err
		}, *o)
		if errors.Is(err, errRefused) {
			return dedup.Permanent(err)
		}
		return err
	})
}
