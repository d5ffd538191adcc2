package memory

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// transaction is an open transaction of the store, which a fault can roll back while its handler runs.
type transaction struct {
	client *client
	broken atomic.Bool
	ended  bool // by its owner

	mu   sync.Mutex                  // lets one goroutine at a time end the store's transaction, which never waits
	undo func(context.Context) error // nil unless that is open
}

// transactionKey is a context key, since the methods of a store get their transaction in no other way.
type transactionKey struct{}

func transactionOf(ctx context.Context) (*transaction, bool) {
	t, ok := ctx.Value(transactionKey{}).(*transaction)
	return t, ok
}

func (t *transaction) in(ctx context.Context) context.Context {
	return context.WithValue(ctx, transactionKey{}, t)
}

// opened is called within the call that has opened the store's transaction.
func (t *transaction) opened(undo func(context.Context) error) {
	t.client.mu.Lock()
	defer t.client.mu.Unlock()
	t.undo, t.client.open[t] = undo, true
}

// call sends a call on the connection of the transaction.
func (t *transaction) call(ctx context.Context, run func() error) error {
	if t.broken.Load() {
		return errBroken
	}
	err := t.client.call(ctx, run)
	if errors.Is(err, errBroken) {
		t.breakOff()
	}
	return err
}

// join sends a call in the transaction of ctx, if there is one.
func (c *client) join(ctx context.Context, run func() error) error {
	if t, ok := transactionOf(ctx); ok {
		return t.call(ctx, run)
	}
	return c.call(ctx, run)
}

// finish ends the store's transaction by end, unless a fault was faster.
func (t *transaction) finish(end func() error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.undo == nil {
		return errBroken
	}
	err := end()
	t.client.mu.Lock()
	defer t.client.mu.Unlock()
	t.undo = nil
	delete(t.client.open, t)
	return err
}

// breakOff rolls back, as a server does when a connection ends.
func (t *transaction) breakOff() {
	t.broken.Store(true)
	_ = t.finish(func() error { return t.undo(context.Background()) }) // it may have ended
}

// end sends a COMMIT or a ROLLBACK.
func (t *transaction) end(lost error, run func() error) error {
	if t.ended {
		return store.ErrTxClosed
	}
	t.ended = true
	if t.broken.Load() {
		return errBroken
	}
	return t.client.send(lost, func() error { return t.finish(run) })
}

func (t *transaction) Rollback(ctx context.Context) error {
	if t.ended {
		return nil
	}
	return t.end(errBroken, func() error { return t.undo(ctx) })
}

type unit struct {
	*transaction
	inner store.Unit
}

// unit wraps a unit that was just opened, or nil.
func (t *transaction) unit(inner store.Unit) store.Unit {
	if inner == nil {
		return nil
	}
	t.opened(inner.Rollback)
	return unit{t, inner}
}

func (c *client) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	t := &transaction{client: c}
	return askTwo(ctx, t.call, func() (store.Unit, *store.Held, error) {
		inner, held, err := c.store.Begin(ctx, claim)
		return t.unit(inner), held, err
	})
}

func (u unit) Context(parent context.Context) context.Context { return u.in(u.inner.Context(parent)) }
func (u unit) Turn(claim int) store.Turn                      { return u.inner.(store.Turns).Turn(claim) }
func (u unit) Used() bool                                     { return u.inner.(store.Tracking).Used() }

func (u unit) Commit(ctx context.Context) error {
	return u.end(errUnknown, func() error { return u.inner.Commit(ctx) })
}

func (u unit) CommitAndBegin(ctx context.Context, claim store.Claim) (next store.Unit, err error) {
	t := &transaction{client: u.client}
	err = u.end(errUnknown, func() error {
		inner, err := u.inner.(store.Onward).CommitAndBegin(ctx, claim)
		next = t.unit(inner)
		return err
	})
	if err != nil {
		t.breakOff()
		return nil, err
	}
	return next, nil
}

type batch struct {
	*transaction
	inner store.Batch
}

func (c *client) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	t := &transaction{client: c}
	return askTwo(ctx, t.call, func() (store.Batch, []*store.Held, error) {
		inner, held, err := c.store.BeginBatch(ctx, claims)
		if inner == nil {
			return nil, held, err
		}
		t.opened(inner.Rollback)
		return batch{t, inner}, held, err
	})
}

func (b batch) Context(parent context.Context, claim int) context.Context {
	return b.in(b.inner.Context(parent, claim))
}

func (b batch) Turn(claim int) store.Turn             { return b.inner.(store.Turns).Turn(claim) }
func (b batch) Done(claim int) (last bool, err error) { return b.inner.Done(claim) }

func (b batch) Drop(claim int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inner.Drop(claim)
}

func (b batch) Commit(ctx context.Context) error {
	return b.end(errUnknown, func() error { return b.inner.Commit(ctx) })
}

type recordUnit struct {
	*transaction
	inner store.RecordUnit
}

func (c *client) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	t := &transaction{client: c}
	return askTwo(ctx, t.call, func() (store.RecordUnit, *store.HeldRecord, error) {
		inner, held, err := c.store.BeginRecord(ctx, claim, over)
		if inner == nil {
			return nil, held, err
		}
		t.opened(inner.Rollback)
		return recordUnit{t, inner}, held, err
	})
}

func (u recordUnit) Context(parent context.Context) context.Context {
	return u.in(u.inner.Context(parent))
}

func (u recordUnit) Settle(ctx context.Context, ending store.Ending) error {
	return u.end(errUnknown, func() error { return u.inner.Settle(ctx, ending) })
}

// callback is what a method of the store runs in its transaction.
type callback = func(context.Context) error

// around runs a method that has a callback as two calls, BEGIN and COMMIT, with body between them. The method waits on another
// goroutine meanwhile, so that a fault can roll it back at once.
func (c *client) around(ctx context.Context, body callback, method func(callback) error) error {
	if body == nil {
		return c.call(ctx, func() error { return method(nil) })
	}
	begun, verdict, result := make(chan context.Context), make(chan error), make(chan error)
	resume := func(err error) error {
		verdict <- err
		return <-result
	}
	t := &transaction{client: c}
	inside, err := ask(ctx, t.call, func() (context.Context, error) {
		go func() {
			result <- method(func(inside context.Context) error {
				begun <- inside
				return <-verdict
			})
		}()
		select {
		case inside := <-begun:
			t.opened(func(context.Context) error { return resume(store.ErrAborted) })
			return t.in(inside), nil
		case err := <-result:
			return nil, err
		}
	})
	if inside == nil {
		return err
	}
	defer t.Rollback(ctx) //nolint:errcheck // the error or panic of body counts
	if err := body(inside); err != nil {
		return err
	}
	return t.end(errUnknown, func() error { return resume(nil) })
}

func (c *client) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write callback) error {
	return c.around(ctx, write, func(wait callback) error { return c.store.SettleRecord(ctx, lease, ending, wait) })
}

func (c *client) Resolve(ctx context.Context, asked store.Resolution, write callback) error {
	return c.around(ctx, write, func(wait callback) error { return c.store.Resolve(ctx, asked, wait) })
}

func (c *client) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(context.Context, store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	if t, ok := transactionOf(ctx); ok {
		return ask(ctx, t.call, func() (store.Saga, error) { return c.store.ChangeSaga(ctx, lock, change) })
	}
	var before, after store.Saga
	var becomes store.SagaChange
	body := func(ctx context.Context) (err error) {
		becomes, err = change(ctx, before)
		return err
	}
	err := c.around(ctx, body, func(wait callback) (err error) {
		after, err = c.store.ChangeSaga(ctx, lock, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
			before = found
			if err := wait(ctx); err != nil {
				return store.SagaChange{}, err
			}
			return becomes, nil
		})
		return err
	})
	if err != nil {
		return store.Saga{}, err
	}
	return after, nil
}
