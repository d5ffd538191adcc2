package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// BeginRecord opens a unit of work that holds a key; see [store.Answering]. For a new key it adds no round trip to BEGIN
// and COMMIT. Such units leave an eighth of the pool to others.
func (s *Store) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	if rules.IsKeyless(claim) {
		u, err := s.prepareKeyless(ctx, claim)
		return u, nil, err
	}
	return s.beginRecord(ctx, claim, over, s, func(key *records.Holding) (answeringUnit, db.Session, error) {
		u, err := s.openUnit(ctx, key.Messages(), claim.Isolation, s.queueGuarded(key.First()))
		if u == nil {
			return nil, nil, err
		}
		u.use, u.patience, u.shared.troubles = &key.Consumer.Use, claim.IdleTimeout, new(troubles)
		return u, db.PgxSession{On: u.inner}, err
	})
}

func (s *Store) queueGuarded(calls []db.Call) func(*pgx.Conn, *pgx.Batch) {
	return func(conn *pgx.Conn, batch *pgx.Batch) {
		s.from.QueueGuard(conn, batch)
		for _, one := range calls {
			one.Queue(batch)
		}
	}
}

// BeginRecord opens a unit of work that holds a key; see [store.Answering]. Such units leave an eighth of the pool to others.
func (s *SQLStore) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	return s.beginRecord(ctx, claim, over, s, func(key *records.Holding) (answeringUnit, db.Session, error) {
		u, err := s.beginUnit(ctx, key.Messages(), key.Consumer, claim.Isolation)
		if err != nil {
			return nil, nil, err
		}
		on := db.SQLSession{On: u.tx.Tx}
		if err = u.passFence(ctx); err == nil {
			err = on.Run(ctx, key.First()...)
		}
		u.met(err)
		u.earlier, _ = u.lastError()
		return u, on, err
	})
}

// answeringUnit is what a [recordUnit] needs of the unit of either driver.
type answeringUnit interface {
	store.Unit
	store.Watchful
	unwatch()
	// commitAfter is Commit with the store's last statements.
	commitAfter(ctx context.Context, last []db.Call) error
	// failure returns what is known of why the handler has failed: errEnded, a conflict, an outage, unavailable.ErrUnseen or
	// a conflict.StatementError. Only Rollback may follow it.
	failure(ctx context.Context) error
}

// beginRecord is given a function that sends BEGIN and the first calls. Its unit is nil if there is no connection.
func (l *ledger) beginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record, pool store.Limited,
	open func(*records.Holding) (answeringUnit, db.Session, error),
) (store.RecordUnit, *store.HeldRecord, error) {
	key, err := records.NewHolding(ctx, &l.recordPart, claim, over)
	if err != nil {
		return nil, nil, err
	}
	if opens, err := key.Look(ctx); err != nil {
		return nil, nil, db.Unavailable("take record", l.db.Explain(err))
	} else if !opens {
		held, err := key.Instead(ctx)
		return nil, held, err
	}
	leave, err := l.seats.take(ctx, pool)
	if err != nil {
		return nil, nil, db.Unavailable("acquire connection", err)
	}
	taken := false
	unit, on, err := open(key)
	if err == nil {
		taken, err = key.Take(ctx, on)
	}
	if taken && err == nil {
		return &recordUnit{unit, key, leave}, nil, nil
	}
	defer leave()
	if unit != nil {
		_ = unit.Rollback(ctx) // no handler has run
	}
	if err != nil {
		return nil, nil, db.Unavailable("take record", l.db.Explain(err))
	}
	held, err := key.Instead(ctx)
	return nil, held, err
}

// seats bound the open units of endpoints. Clients choose how many requests run, and must not take the connections that
// the heartbeats of leases and relays need. Batches on database/sql take one too, since their watchdog needs a connection.
type seats struct {
	counted sync.Once
	taken   chan struct{} // nil if the pool has no limit, or no connection to spare
}

func (s *seats) take(ctx context.Context, pool store.Limited) (leave func(), err error) {
	s.counted.Do(func() {
		if all := pool.MaxUnits(); all > 2 {
			s.taken = make(chan struct{}, all*7/8)
		}
	})
	if s.taken == nil {
		return func() {}, nil
	}
	select {
	case s.taken <- struct{}{}:
		return func() { <-s.taken }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type recordUnit struct {
	answeringUnit
	key   *records.Holding
	leave func() // nil once it has ended
}

func (u *recordUnit) end() {
	u.leave()
	u.leave = nil
}

func (u *recordUnit) Settle(ctx context.Context, ending store.Ending) error {
	if u.leave == nil {
		return store.ErrTxClosed
	}
	last, err := u.key.Last(ending)
	if err != nil {
		return errors.Join(err, u.Rollback(ctx))
	}
	defer u.end()
	if ending.Class != "" || len(last) == 0 { // its handler need not have written
		u.unwatch()
	}
	err = u.commitAfter(ctx, last)
	u.key.Count(ctx, err == nil)
	return asRefusal(asConflict(err))
}

// asRefusal marks the error of a COMMIT at which a deferred constraint, a trigger or a queued statement has refused the handler's data.
// Class 22 is "data exception", 23 "integrity constraint violation", and P0 is raised by PL/pgSQL.
func asRefusal(err error) error {
	state := db.SQLState(err)
	ofData := strings.HasPrefix(state, "23") || strings.HasPrefix(state, "P0") || strings.HasPrefix(state, "22") && errors.Is(err, db.ErrQueued)
	if ofData && !errors.Is(err, store.ErrAborted) && !errors.Is(err, store.ErrUnavailable) {
		return fmt.Errorf("%w: %w", conflict.ErrAtCommit, err)
	}
	return err
}

func (u *recordUnit) Rollback(ctx context.Context) error {
	if u.leave == nil {
		return nil
	}
	defer u.end()
	fault, undone := u.failure(ctx), u.answeringUnit.Rollback(ctx)
	if errors.Is(undone, db.ErrOwnFault) { // that is for a message, whose attempts are counted
		undone = fmt.Errorf("%w: %w", store.ErrUnavailable, undone)
	}
	if _, own := errors.AsType[*conflict.StatementError](fault); own || errors.Is(fault, unavailable.ErrUnseen) {
		return cmp.Or(undone, fault)
	}
	return cmp.Or(fault, undone)
}

// asConflict replaces an error after which the same request can run again at once. Class 40 is "transaction rollback".
func asConflict(err error) error {
	if err != nil && dedup.ClassOf(err) != dedup.ClassPermanent && (strings.HasPrefix(db.SQLState(err), "40") || records.WasTaken(err)) {
		return fmt.Errorf("%w (SQLSTATE %s)", store.ErrConflict, db.SQLState(err))
	}
	return err
}

func (u *unit) commitAfter(ctx context.Context, last []db.Call) error {
	for _, one := range last {
		u.record = append(u.record, step{one.SQL, one.Args})
	}
	return u.Commit(ctx)
}

func (u *unit) failure(ctx context.Context) error {
	if u.wasEnded(ctx) {
		return errEnded
	}
	u.shared.mu.Lock()
	defer u.shared.mu.Unlock()
	u.shared.troubles.catchUp(u.inner)
	first := u.shared.troubles.first
	if first == nil || u.shared.roles.changed && db.SQLState(first) == db.InsufficientPrivilege { // a tenant is meant to lack rights
		return handlersFault(u.level, u.shared.cause)
	}
	return asTrouble(first)
}

// handlersFault is given the error of a handler's statement that was no trouble, or nil.
func handlersFault(level sql.IsolationLevel, err error) error {
	if fault := levelFault(level, err); fault != nil || err == nil {
		return fault
	}
	return &conflict.StatementError{Text: err.Error()}
}

// isTrouble reports whether a statement has failed for a reason that may pass. A message is blamed for its timeouts, and tried again.
// A request's refusal would be final. Class 57 is "operator intervention", and XX "internal error".
func isTrouble(err error) bool {
	state := db.SQLState(err)
	return db.Classify(err) == dedup.ClassInfrastructure || strings.HasPrefix(state, "57") || strings.HasPrefix(state, "XX") ||
		db.Raised(err) && unavailable.IsAboutRights(state) || // as a 403 may
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// asTrouble leaves the answer to the handler if a function has raised the error: it may do so on every try.
func asTrouble(err error) error {
	trouble := asConflict(fmt.Errorf("%w: %w", store.ErrUnavailable, err))
	if db.Raised(err) && !errors.Is(trouble, store.ErrConflict) {
		return fmt.Errorf("%w (SQLSTATE %s)", unavailable.ErrRaised, db.SQLState(err))
	}
	return trouble
}

// troubles keeps the first failure that was not a request's fault, also one in a savepoint. The handler of a message would
// return it. The methods do nothing on nil, and their caller holds the mutex of the transaction.
type troubles struct {
	first error
	// lostLock means that any statement has not got a lock.
	lostLock bool
	// unread returns the error of the latest rows or batch, which only the handler has seen.
	unread func() error
}

func (t *troubles) note(err error) {
	if t == nil || err == nil {
		return
	}
	if t.lostLock = t.lostLock || lostLock(err); (t.first == nil || db.Raised(t.first) && !db.Raised(err)) && isTrouble(err) {
		t.first = err
	}
}

func (t *troubles) catchUp(tx pgx.Tx) {
	if t != nil && t.unread != nil && !tx.Conn().PgConn().IsBusy() { // the handler has closed them
		t.note(t.unread())
		t.unread = nil
	}
}
