package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// settle ends an intent.
func (l *ledger) settle(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error, open opener) error {
	if err := records.Encrypt(&l.recordPart, lease.ClaimID, &ending.Answer); err != nil {
		return db.Unavailable("settle", err)
	}
	if write == nil && records.Plain(ending) {
		return records.Settle(ctx, &l.recordPart, lease, ending)
	}
	first, err := records.SettleCall(&l.recordPart, lease, ending)
	if err != nil {
		return err
	}
	var applied int64
	first, write = flow.RaisingCall(&l.flowPart, first, ending, &applied), rules.UnlessStale(ending, &applied, write)
	messages := dedup.NamespacedID(dedup.GenerationID(lease.ClaimID, lease.Generation), lease.Namespace)
	if ending.Letter == nil && ending.Who == "" {
		return l.changeWith(ctx, "settle", first, messages, open, write)
	}
	consumer, err := l.db.Register(ctx, lease.Consumer)
	if err != nil {
		return err
	}
	return l.changeIn(ctx, "settle", first, messages, open, func(ctx context.Context, on db.Session) (err error) {
		if ending.Letter != nil {
			err = l.storeLetterIn(ctx, on, *ending.Letter, consumer.ID)
		}
		if err == nil && ending.Who != "" {
			note := records.NoteCall(&l.recordPart, lease, ending.Verb(), ending.Who, ending.Why)
			_, err = on.Exec(ctx, note.SQL, note.Args)
		}
		if err != nil || write == nil {
			return db.Unavailable("settle", err)
		}
		return write(ctx)
	})
}

// opener begins a unit of work with a statement that changes a record, unless its writer has
// lost it.
type opener func(ctx context.Context, first db.Call, messages dedup.ClaimID) (changed, error)

type changed struct {
	faultFinder
	on    db.Session
	owned bool
}

// noteOwned returns the row callback for an opener's statement.
func noteOwned(first db.Call, owned *bool) func(func(...any) error) error {
	return func(scan func(...any) error) error {
		if *owned = true; first.Each == nil {
			return nil
		}
		return first.Each(scan)
	}
}

// changeWith changes a record, and commits what write does with it.
func (l *ledger) changeWith(ctx context.Context, doing string, first db.Call, messages dedup.ClaimID, open opener, write func(ctx context.Context) error) error {
	if write == nil {
		return records.OwnerWrite(ctx, &l.recordPart, doing, first.SQL, first.Args...)
	}
	return l.changeIn(ctx, doing, first, messages, open, func(ctx context.Context, _ db.Session) error { return write(ctx) })
}

func (l *ledger) changeIn(ctx context.Context, doing string, first db.Call, messages dedup.ClaimID, open opener, write func(ctx context.Context, on db.Session) error) error {
	unit, err := open(ctx, first, messages)
	if unit.faultFinder != nil {
		defer func() { _ = unit.Rollback(ctx) }() // also when write panics; after a commit it does nothing
	}
	switch {
	case err != nil:
		return db.Unavailable(doing, err)
	case !unit.owned:
		return fmt.Errorf("%s: %w", doing, dedup.ErrLeaseLost)
	}
	if err := write(unit.Context(ctx), unit.on); err != nil {
		own := cmp.Or(unit.Fault(ctx, err), unit.Rollback(ctx))
		if own == nil && errors.Is(err, driver.ErrBadConn) { // as when rows are open
			own = l.setbacks.lost(messages)
		}
		if errors.Is(own, store.ErrConflict) {
			return own
		}
		if errors.Is(own, db.ErrOwnFault) || errors.Is(own, db.ErrMadeReadOnly) || errors.Is(own, errEnded) || errors.Is(own, errRoleUnchecked) {
			return ownFault(own, err)
		}
		return err
	}
	return unit.Commit(ctx)
}

// SettleRecord makes a record terminal, and runs write in the same transaction; see [store.Records].
func (s *Store) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if write != nil {
		defer s.leaveRoom(ctx)()
	}
	return conflictAt(ending.Isolation, s.settle(ctx, lease, ending, write, s.openerAt(ending.Isolation)))
}

// roomPatience bounds the wait in leaveRoom, so that slow writes, or those that wait for each other, get the whole pool.
const roomPatience = 100 * time.Millisecond

// leaveRoom keeps a burst of settlements from taking the last quarter of the pool. Leases that were taken together end
// together; if the next ones queued behind them all, they would again start as one wave, with the processor idle between.
func (s *Store) leaveRoom(ctx context.Context) (done func()) {
	patience := time.NewTimer(roomPatience)
	defer patience.Stop()
	select {
	case s.settlers <- struct{}{}:
		return func() { <-s.settlers }
	case <-patience.C:
	case <-ctx.Done():
	}
	return func() {}
}

// openerAt returns an opener that sends BEGIN and the statement in one round trip.
func (s *Store) openerAt(level sql.IsolationLevel) opener {
	return func(ctx context.Context, first db.Call, messages dedup.ClaimID) (changed, error) {
		owned := false
		u, err := s.openUnit(ctx, messages, level, func(_ *pgx.Conn, batch *pgx.Batch) {
			db.Call{SQL: first.SQL, Args: first.Args, Each: noteOwned(first, &owned), Searches: true}.Queue(batch)
		})
		if u == nil {
			return changed{}, err
		}
		u.settles = true
		return changed{u, db.PgxSession{On: u.inner}, owned}, err
	}
}

// openUnit sends BEGIN and what first queues in one round trip. The unit is nil when there is no
// connection; after any other error it is there to be rolled back.
func (s *Store) openUnit(ctx context.Context, messages dedup.ClaimID, level sql.IsolationLevel, first func(conn *pgx.Conn, batch *pgx.Batch)) (*unit, error) {
	u := &unit{end: s.end, store: s, level: level}
	u.prepare(messages)
	err := u.open(ctx, first)
	if u.conn == nil {
		return nil, err
	}
	return u, err
}

// open is openUnit for a unit that is prepared.
func (u *unit) open(ctx context.Context, first func(conn *pgx.Conn, batch *pgx.Batch)) error {
	conn, err := u.store.from.Acquire(ctx)
	if err != nil {
		return err
	}
	batch := pgx.Batch{QueuedQueries: make([]*pgx.QueuedQuery, 0, usualTrip)}
	batch.BeginTx(db.BeginAt(u.level))
	first(conn.Conn(), &batch)
	results := conn.Conn().SendBatch(ctx, &batch)
	u.conn = conn
	u.attach(results.Tx())
	err = results.Close()
	u.met(err)
	return err
}

// SettleRecord makes a record terminal, and runs write in the same transaction; see [store.Records].
func (s *SQLStore) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	return conflictAt(ending.Isolation, s.settle(ctx, lease, ending, write, s.openerAt(ending.Isolation)))
}

func (s *SQLStore) openerAt(level sql.IsolationLevel) opener {
	return func(ctx context.Context, first db.Call, messages dedup.ClaimID) (changed, error) {
		u, err := s.beginSettlement(ctx, messages, level)
		if err != nil {
			return changed{}, err
		}
		on, owned := db.SQLSession{On: u.tx.Tx}, false
		err = on.Run(ctx, s.db.InOneTrip(db.Call{SQL: first.SQL, Args: first.Args, Each: noteOwned(first, &owned), Searches: true}))
		u.met(err)
		u.use, u.settles = nil, true
		return changed{u, on, owned}, err
	}
}

// beginSettlement takes a connection of its own only for a strict level, whose conflicts the program's code may hide.
func (s *SQLStore) beginSettlement(ctx context.Context, messages dedup.ClaimID, level sql.IsolationLevel) (*sqlUnit, error) {
	if db.IsStrict(level) {
		return s.beginUnit(ctx, messages, new(db.Registered), level)
	}
	tx, err := s.beginTx(ctx)
	if err != nil {
		return nil, err
	}
	return s.newUnit(tx, messages), nil
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *Store) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return conflictAt(r.Isolation, s.resolve(ctx, r, write, s.openerAt(r.Isolation)))
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *SQLStore) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return conflictAt(r.Isolation, s.resolve(ctx, r, write, s.openerAt(r.Isolation)))
}

func (l *ledger) resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error, open opener) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	if r.Verb == store.ResolveRepeated {
		if err := store.CheckRepeat(ctx, l, r); err != nil {
			return fmt.Errorf("resolve record: %w", err)
		}
	}
	if err := records.Encrypt(&l.recordPart, r.ClaimID, &r.Answer); err != nil {
		return db.Unavailable("resolve record", err)
	}
	messages := dedup.GenerationID(r.ClaimID, r.Generation)
	if write != nil {
		namespace, err := records.Namespace(ctx, &l.recordPart, r.ClaimID)
		if err != nil {
			return db.Unavailable("resolve record", err)
		}
		messages = dedup.NamespacedID(messages, namespace)
	}
	return l.changeWith(ctx, "resolve record", records.ResolveCall(&l.recordPart, r), messages, open, write)
}
