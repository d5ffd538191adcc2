package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// wrapper is code of a handler around one of its steps.
type wrapper struct {
	part
	weight int
	takes  trait // what the step must have
	run    func(ctx context.Context, t *turn, step func(context.Context) error) error
}

var wrappers = []*wrapper{
	{part: part{name: "ignored"}, weight: 3, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		return t.ignore(step(ctx))
	}},
	{part: part{name: "too-late"}, weight: 4, takes: waits, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		return t.ignore(step(expired(ctx)))
	}},
	{part: part{name: "savepoint"}, weight: 4, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		sp, err := t.inSavepoint(ctx, step)
		if sp == nil {
			return err
		}
		if err != nil {
			return errors.Join(err, sp.Rollback(ctx))
		}
		if err := sp.Commit(ctx); err != nil {
			return errors.Join(err, sp.Rollback(ctx))
		}
		t.deferred = append(t.deferred, func() { _ = sp.Rollback(ctx) }) // defer sp.Rollback(ctx)
		return nil
	}},
	{part: part{name: "rolled-back"}, weight: 2, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		sp, err := t.inSavepoint(ctx, step)
		if sp == nil {
			return err
		}
		_ = t.ignore(err)
		return sp.Rollback(ctx)
	}},
	{part: part{name: "optional"}, weight: 2, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		sp, err := t.inNamedSavepoint(ctx, step)
		if sp == nil {
			return err
		}
		if err == nil {
			err = sp.Commit(ctx)
		}
		_ = t.ignore(err)
		return sp.Rollback(ctx)
	}},
	{part: part{name: "begin-func", has: needsPgx}, weight: 3, run: func(ctx context.Context, t *turn, step func(context.Context) error) error {
		return pgx.BeginFunc(ctx, t.pgx, func(sp pgx.Tx) error { return t.on(ctx, sp, step) })
	}},
}

// ignore drops an error, as `_ =` does, and notes whether oncebox may fail the message for that.
func (t *turn) ignore(err error) error {
	if _, ofServer := errors.AsType[*pgconn.PgError](err); err != nil && !ofServer && t.buffered {
		t.mayFail = true
	}
	t.timedOut = t.timedOut || errors.Is(err, context.DeadlineExceeded)
	return nil
}

// expired returns ctx after a slow service has used up its time.
func expired(ctx context.Context) context.Context {
	ctx, cancel := context.WithDeadline(ctx, time.Unix(1, 0))
	defer cancel()
	return ctx
}
