package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"sync/atomic"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/observing"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
)

// In observe mode a unit takes no connection until its handler uses the transaction. It then takes the shadow claim too, or goes on
// without it. Events wait in memory until then, or until COMMIT.

// observed is what the transaction of such a unit knows of it. Its methods take no lock, and open nothing. They work on nil, which
// stands for any other unit.
type observed struct {
	run   *observing.Run
	watch joined.Watch
	// opening bounds the wait for a connection. It is the handler's context, and after its return that of COMMIT.
	opening atomic.Pointer[context.Context]

	opened, returned atomic.Bool
}

// waits reports whether the transaction has yet to begin.
func (o *observed) waits() bool { return o != nil && !o.opened.Load() }

// route is for a handle of Joined. Unless joins is true, a statement with the handler's context runs on the pool, and watch is told.
// lent means that the handler has asked for the transaction in a way that makes its repositories join it.
func (o *observed) route(lent bool) (watch *joined.Watch, joins bool) {
	if o == nil {
		return nil, true
	}
	return &o.watch, !o.returned.Load() && (o.opened.Load() || lent && !o.run.OnPool)
}

// observedUnit is such a unit of either driver.
type observedUnit struct {
	driverUnit
	*observed
	signs *signs
	stray *strayWrites
	// carry puts the transaction into a context, and shut closes it to the handler. shut opens it if flush is true and events wait.
	carry func(context.Context) context.Context
	shut  func(flush bool) error
}

type driverUnit interface {
	faultFinder
	store.Watchful
	store.Tracking
}

// newObserved needs no I/O. So a consumer may be unknown, and with it its namespace: its events then get random IDs. Otherwise
// those depend on the fingerprint too: a message that reuses a key runs here, and a broker would drop its events as duplicates.
func (l *ledger) newObserved(run *observing.Run, claim store.Claim) (*observed, *db.TxUse, store.MessageIDs) {
	run.Late = true
	o := &observed{run: run, watch: joined.Watch{Level: claim.Isolation, Tell: run.Refused}}
	if known := l.db.Known(claim.Consumer); known != nil {
		return o, &known.Use, store.MessageIDs{Claim: claim.ID, Namespace: known.Use.Namespace + hex.EncodeToString(claim.Fingerprint.Bytes())}
	}
	unknown := &db.TxUse{Name: claim.Consumer.Name}
	unknown.Told.Store(true) // or each run would warn
	return o, unknown, store.MessageIDs{Claim: ownOutgoing().ids.Claim}
}

func (s *Store) beginObserved(run *observing.Run, claim store.Claim) store.Unit {
	u := &unit{end: s.end, store: s, level: claim.Isolation}
	u.prepare(claim.ID)
	u.shared.observed, u.use, u.tx.outgoing.ids = s.newObserved(run, claim)
	o := u.shared.observed
	u.shared.open = func() error {
		ctx := *o.opening.Load()
		begun, held, _ := s.beginNow(ctx, claim) // the consumer tries again after the handler, and reports that
		with, _ := begun.(*unit)
		if run.Taken = with != nil && held == nil; with == nil {
			var err error
			with = new(unit)
			if with.conn, err = s.from.Acquire(ctx); err != nil {
				return db.Unavailable("acquire connection", err)
			}
			if with.inner, err = with.conn.BeginTx(ctx, db.BeginAt(claim.Isolation)); err != nil {
				with.conn.Release()
				return db.Unavailable("begin", err)
			}
		}
		u.conn = with.conn
		u.attach(with.inner)
		o.opened.Store(true)
		return nil
	}
	carry := func(ctx context.Context) context.Context {
		u.tx.noteHandler(context.Background()) // the end of its context forbids nothing
		return context.WithValue(ctx, txKey{}, u.tx)
	}
	return &observedUnit{u, o, &u.shared.signs, &u.strayWrites, carry, func(flush bool) (err error) {
		if flush && o.waits() && u.Used() {
			err = u.tx.ask(func() error { return nil })
		}
		u.close()
		return err
	}}
}

func (s *SQLStore) beginObserved(run *observing.Run, claim store.Claim) store.Unit {
	u := s.newUnit(nil, claim.ID)
	t := u.tx
	t.observed, u.use, t.outgoing.ids = s.newObserved(run, claim)
	t.outgoing.ids.Repeats, u.level, u.savepoints.Level = true, claim.Isolation, claim.Isolation
	t.open = func(ctx context.Context) (err error) {
		begun, held, _ := s.beginNow(ctx, claim) // the consumer tries again after the handler, and reports that
		with, _ := begun.(*sqlUnit)
		if run.Taken = with != nil && held == nil; with == nil {
			if with, err = s.beginUnit(ctx, claim.ID, new(db.Registered), claim.Isolation); err != nil {
				return err
			}
		}
		t.Tx, u.conn, u.earlier = with.tx.Tx, with.conn, with.earlier
		t.observed.opened.Store(true)
		t.guard(ctx)
		for _, add := range t.postponed {
			if err = add(ctx); err != nil {
				t.dropped = cmp.Or(t.dropped, notRun(err))
				break
			}
		}
		return err
	}
	carry := func(ctx context.Context) context.Context {
		t.noteGoroutine()
		return context.WithValue(ctx, sqlTxKey{}, t)
	}
	return &observedUnit{u, t.observed, &u.signs, &u.strayWrites, carry, func(flush bool) (err error) {
		defer t.close()
		if flush && t.observed.waits() {
			t.mu.Lock()
			defer t.mu.Unlock()
			if len(t.postponed) > 0 {
				err = t.begin()
			}
			err = cmp.Or(err, t.dropped)
		}
		return err
	}}
}

// begin opens the transaction of observe mode, unless it is open. Its caller holds the mutex.
func (t *handlerTx) begin() error {
	switch {
	case !t.observed.waits():
		return nil
	case t.outgoing.closed:
		return store.ErrTxClosed
	}
	return t.open(*t.observed.opening.Load())
}

// begun returns the driver's transaction, or nil while there is none. It needs no mutex.
func (t *handlerTx) begun() *sql.Tx {
	if t.observed.waits() {
		return nil
	}
	return t.Tx
}

// Context returns parent with the transaction in it.
func (u *observedUnit) Context(parent context.Context) context.Context {
	u.opening.Store(&parent)
	return u.carry(u.stray.watch(parent, u.signs))
}

// Done looks for what the handler has left unfinished in its transaction; see [store.Finishing].
func (u *observedUnit) Done(claim int) (last bool, err error) {
	if checked, is := u.driverUnit.(store.Finishing); is && !u.waits() {
		return checked.Done(claim)
	}
	return false, nil
}

// Fault is that of [faultFinder].
func (u *observedUnit) Fault(ctx context.Context, err error) error {
	if u.waits() {
		return nil
	}
	return u.driverUnit.Fault(ctx, err)
}

// Commit does nothing unless the handler has used the transaction, or has published.
func (u *observedUnit) Commit(ctx context.Context) error {
	u.returned.Store(true)
	if u.watch.Close(true) {
		u.signs.asked.Store(true)
		u.signs.stated.Store(true)
		if bell.Closed((*u.opening.Load()).Done()) {
			u.watch.Tell(errEndedUnseen)
		}
	}
	opening, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	u.opening.Store(&opening)
	switch err := u.shut(true); {
	case !u.waits():
		return u.driverUnit.Commit(ctx)
	case err != nil:
		return err
	}
	u.stray.count(false, u.signs)
	return nil
}

// Rollback closes the transaction to the handler, and undoes it if it has begun.
func (u *observedUnit) Rollback(ctx context.Context) error {
	u.returned.Store(true)
	u.watch.Close(false)
	if _ = u.shut(false); u.waits() { // it fails only to flush
		return nil
	}
	return u.driverUnit.Rollback(ctx)
}
