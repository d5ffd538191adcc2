package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
)

// sqlBatch is a unit of work with several claims, on database/sql.
type sqlBatch struct {
	*sqlUnit
	claims   []store.Claim
	handlers []*handlerTx // by claim
	dropped  []int
	turns    flow.Batch
	holder   *holder
	lastSeen serverError // before the handlers
	leave    func()      // its seat
}

// BeginBatch opens one unit of work and takes the claims that are free; see [store.Batches]. All handlers of
// the batch get the same [sql.Tx]; see [SQLTxFrom].
func (s *SQLStore) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if len(claims) == 0 {
		return nil, nil, nil
	}
	consumer, err := s.claimantOfAll(ctx, claims)
	if err != nil {
		return nil, nil, err
	}
	held := s.lookUpMany(ctx, claims, consumer)
	if !slices.Contains(held, nil) {
		consumer.MetAll(held)
		return nil, held, nil
	}
	leave := func() {}
	if claims[0].GivesWay {
		if leave, err = s.seats.take(ctx, s); err != nil {
			return nil, nil, db.Unavailable("acquire connection", err)
		}
	}
	u, err := s.beginUnit(ctx, dedup.ClaimID{}, consumer, claims[0].Isolation)
	if err != nil {
		leave()
		return nil, nil, err
	}
	b := &sqlBatch{sqlUnit: u, claims: claims, holder: &holder{by: s.watchdog}, leave: sync.OnceFunc(leave)}
	if err = b.passFence(ctx); err == nil {
		err = b.take(ctx, consumer.ID, held)
	}
	if b.met(err); err != nil {
		if _, one := errors.AsType[*store.ClaimError](err); !one {
			err = db.Unavailable("claim", s.db.Explain(err))
		}
		return nil, nil, errors.Join(err, b.Rollback(ctx))
	}
	consumer.MetAll(held)
	if slices.Contains(held, nil) {
		return b, held, nil
	}
	defer b.leave()
	defer b.release()
	b.ended = true
	if err := b.tx.Commit(); err != nil { // waits for replicas; see awaitReplica
		return nil, nil, db.Unavailable("read held claims", err)
	}
	return nil, held, nil
}

// take takes the claims that are not known to be held, and notes in held what the others are.
func (b *sqlBatch) take(ctx context.Context, consumer int16, held []*store.Held) error {
	run := func(calls ...db.Call) error { return db.SQLSession{On: b.tx}.Run(ctx, calls...) }
	idle, taken := time.Duration(0), make([]bool, len(held))
	for number, one := range b.claims {
		idle, taken[number] = max(idle, one.IdleTimeout), held[number] != nil
	}
	calls := b.store.takeMany(b.claims, consumer, taken)
	calls = append(calls, b.turns.Ask(&b.store.flowPart, b.claims, consumer)...)
	if idle > 0 {
		calls = slices.Insert(calls, 0, db.Call{SQL: limitIdle, Args: []any{db.Limit(idle)}})
	}
	if err := run(calls...); err != nil {
		return err
	}
	if slices.Contains(taken, false) {
		if err := run(b.store.readMany(b.claims, taken, held)...); err != nil {
			return err
		}
		if _, err := b.store.takeOld(b.claims, consumer, taken, held, run); err != nil {
			return err
		}
	}
	b.turns.Decide(held)
	b.turn.Stale = b.turns.AllStale(held)
	for number, one := range b.claims {
		tx := &handlerTx{Tx: b.tx.Tx, unit: b.sqlUnit, batch: b, roles: b.store.roles, savepoints: &b.savepoints, outgoing: outgoing{ids: store.MessageIDs{Claim: one.ID, Namespace: b.namespace(), Repeats: true}}}
		tx.outgoing.closed = held[number] != nil // no handler runs for this claim
		tx.guarded.Store(true)
		b.handlers = append(b.handlers, tx)
	}
	if !slices.Contains(held, nil) {
		return nil
	}
	if err := b.watchWaits(ctx); err != nil {
		return err
	}
	b.tx.guarded.Store(true)
	return run(db.Call{SQL: refuseCommit})
}

// Context returns parent with the transaction in it; see [store.Batch].
func (b *sqlBatch) Context(parent context.Context, claim int) context.Context {
	if outer, _ := parent.Value(sqlTxKey{}).(*handlerTx); outer == nil || outer.batch != b {
		parent = b.holder.stoppable(parent)
	}
	b.ownLock.watchBatch(parent, &b.store.ledger, b.use, b.claims[claim].ID)
	b.handlers[claim].ends = parent.Done()
	b.handlers[claim].noteGoroutine()
	return context.WithValue(b.watch(parent, &b.signs), sqlTxKey{}, b.handlers[claim])
}

// comesLater reports whether a claim belongs to another handler of the batch that has not finished.
func (b *sqlBatch) comesLater(own *handlerTx, claim dedup.ClaimID) bool {
	return b != nil && slices.ContainsFunc(b.handlers, func(other *handlerTx) bool {
		return other != own && other.outgoing.ids.Claim == claim && !other.isClosed()
	})
}

// Done closes the transaction to a handler, as far as that is possible; see [SQLTxFrom]. It can't know of a SET.
func (b *sqlBatch) Done(claim int) (last bool, err error) {
	b.handlers[claim].close()
	b.handlers[claim].checkContext()
	b.holder.seen(time.Now())
	return false, cmp.Or(b.checkWaits(), b.committable())
}

// committable checks the state in which a handler left the transaction. With the pgx driver it needs no round trip.
func (b *sqlBatch) committable() (err error) {
	known := false
	b.onPgx(func(conn *pgconn.PgConn) {
		switch known = true; {
		case conn.IsBusy():
			err = errRowsOpen
		case conn.TxStatus() == 'E':
			err = fmt.Errorf("commit: %w", store.ErrAborted)
		case conn.TxStatus() != 'T':
			known = false // only a statement shows how it was ended
		}
	})
	if known {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), db.DefaultEndTimeout)
	defer cancel()
	return uncommittable(db.SQLSession{On: b.tx}.Run(ctx, db.Call{SQL: isOpen}))
}

// uncommittable translates the error of a statement that would succeed in a healthy open transaction.
func uncommittable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("commit: %w", cannotGoOn(err))
}

// cannotGoOn is the cause in the error of uncommittable.
func cannotGoOn(err error) error {
	switch {
	case errors.Is(err, sql.ErrTxDone):
		return errClosed
	case errors.Is(err, errEnded), db.SQLState(err) == db.InvalidCursorName:
		return errEnded
	case db.SQLState(err) == db.InFailedTransaction:
		return store.ErrAborted
	}
	return db.Unavailable("check transaction", err)
}

// Turn returns what was found with a claim; see [store.Turns].
func (b *sqlBatch) Turn(claim int) store.Turn { return b.turns.Turn(claim) }

// Drop gives a claim back; see [store.Batch].
func (b *sqlBatch) Drop(claim int) { b.dropped = append(b.dropped, claim) }

// Commit commits all that was done; see [store.Batch].
func (b *sqlBatch) Commit(ctx context.Context) error {
	defer b.leave()
	defer b.holder.stopHandlers()
	if b.close(); b.checkWaits() != nil {
		return errors.Join(errGaveWay, b.sqlUnit.Rollback(ctx))
	}
	for _, one := range b.store.giveBack(b.claims, b.dropped) {
		b.before = append(b.before, db.Call{SQL: one.sql, Args: one.args})
	}
	b.before = append(b.before, b.turns.Raise(b.dropped)...)
	return b.sqlUnit.Commit(ctx)
}

// Rollback undoes everything; see [store.Batch].
func (b *sqlBatch) Rollback(ctx context.Context) error {
	defer b.leave()
	defer b.holder.stopHandlers()
	b.close()
	_ = b.checkWaits() // for GaveWay
	return b.sqlUnit.Rollback(ctx)
}

// close closes the transaction to all handlers, and notes what they have left.
func (b *sqlBatch) close() {
	b.holder.by.release(b.holder)
	for _, one := range b.handlers {
		one.close()
		if one.used.Load() {
			b.tx.used.Store(true)
		}
		b.tx.dropped = cmp.Or(b.tx.dropped, one.incomplete())
		b.tx.outgoing.sent = b.tx.outgoing.sent || one.outgoing.sent
		b.tx.outgoing.due = b.tx.outgoing.due || one.outgoing.due
	}
}

// Leftover never knows; see [store.Leftovers].
func (b *sqlBatch) Leftover(context.Context) (string, error) {
	return "database/sql does not show whether a handler changes a setting or a role, or relies on a deferred check", nil
}
