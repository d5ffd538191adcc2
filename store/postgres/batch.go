package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/catalog"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
)

// batch is a unit of work with several claims.
type batch struct {
	*unit
	claims  []store.Claim
	taken   []bool
	dropped []int
	edition string // of the catalog
	holder  *holder
	turns   flow.Batch
}

// BeginBatch opens one unit of work and takes the free claims in one round trip. It reads the other
// claims in a second one. See [store.Batches].
func (s *Store) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if len(claims) == 0 {
		return nil, nil, nil
	}
	consumer, err := s.claimantOfAll(ctx, claims)
	if err != nil {
		return nil, nil, err
	}
	held := s.lookUpMany(ctx, claims, consumer)
	allNew := consumer.Streak.Long()
	b, err := s.beginBatch(ctx, claims, held, consumer, allNew)
	if allNew && (db.SQLState(err) == db.UniqueViolation || errors.Is(err, errNotAllNew)) {
		consumer.Streak.Note(true)
		b, err = s.beginBatch(ctx, claims, held, consumer, false)
	}
	if err != nil {
		return nil, nil, err
	}
	consumer.MetAll(held)
	if b == nil {
		return nil, held, nil
	}
	return b, held, nil
}

// beginBatch takes those claims that are not known to be held, and notes in held what the others are. The batch
// is nil when none was free.
func (s *Store) beginBatch(ctx context.Context, claims []store.Claim, held []*store.Held, consumer *db.Registered, allNew bool) (*batch, error) {
	known := make([]bool, len(claims))
	asked := 0
	for number := range claims {
		if known[number] = held[number] != nil; !known[number] {
			asked++
		}
	}
	if asked == 0 {
		return nil, nil
	}
	conn, err := s.from.Acquire(ctx)
	if err != nil {
		return nil, db.Unavailable("acquire connection", err)
	}
	u := &unit{conn: conn, end: s.end, store: s, strayWrites: strayWrites{use: &consumer.Use}, level: claims[0].Isolation}
	b := &batch{unit: u, claims: claims, taken: known, holder: &holder{by: s.watchdog}}
	free, err := b.take(ctx, consumer.ID, allNew)
	switch {
	case err != nil || free == asked:
	case allNew:
		return nil, cmp.Or(u.Rollback(ctx), errNotAllNew)
	default:
		free, err = b.read(ctx, held, free, consumer.ID)
	}
	if err == nil && free > 0 {
		if claims[0].GivesWay {
			b.shared.troubles, b.shared.holder = new(troubles), b.holder
		}
		b.shared.catalog, err = s.catalogs.At(ctx, b.edition, db.PgxSession{On: b.inner})
	}
	switch u.met(err); {
	case err != nil:
		if _, one := errors.AsType[*store.ClaimError](err); !one {
			err = db.Unavailable("claim", s.db.Explain(err))
		}
		return nil, errors.Join(err, u.Rollback(ctx))
	case free == 0:
		u.release()
		return nil, nil
	}
	for number := range held {
		if held[number] != nil {
			u.shared.handlers[number].close() // no handler runs for this claim
		}
	}
	b.turns.Decide(held)
	b.turn.Stale = b.turns.AllStale(held)
	return b, nil
}

// take sends BEGIN and the statements for all claims that are not noted in taken, and returns how many were free.
// If all are expected to be new, it does not note which.
func (b *batch) take(ctx context.Context, consumer int16, allNew bool) (free int, err error) {
	idle, conn := time.Duration(0), b.conn.Conn()
	ids := make([]dedup.ClaimID, len(b.claims))
	for number, one := range b.claims {
		idle, ids[number] = max(idle, one.IdleTimeout), one.ID
	}
	limited := store.Claim{IdleTimeout: idle, Isolation: b.level}
	b.patience = idle
	session, err := b.store.from.DefaultsOf(ctx, conn)
	if err != nil {
		return 0, err
	}
	var trip pgx.Batch
	trip.BeginTx(session.Begin(limited))
	b.store.from.QueueGuard(conn, &trip)
	if idle > 0 && !session.Suits(limited) {
		trip.Queue(limitIdle, db.Limit(idle))
	}
	for _, one := range b.store.takeMany(b.claims, consumer, b.taken) {
		if allNew {
			trip.Queue(forAllNew(one.SQL), one.Args...).Exec(func(done pgconn.CommandTag) error {
				free += int(done.RowsAffected())
				return nil
			})
			continue
		}
		each := one.Each
		one.Each = func(scan func(...any) error) error { free++; return each(scan) }
		one.Queue(&trip)
	}
	for _, one := range b.turns.Ask(&b.store.flowPart, b.claims, consumer) {
		one.Queue(&trip)
	}
	if b.claims[0].GivesWay {
		trip.Queue(waitBriefly)
	}
	trip.Queue(refuseCommit)
	temporary := false
	trip.Queue(catalog.ReadEdition).QueryRow(func(row pgx.Row) error { return row.Scan(&b.edition, &temporary) })
	b.holder.identify().Queue(&trip)
	results := conn.SendBatch(ctx, &trip)
	b.begin(results.Tx(), ids...)
	err = results.Close() // which counts them
	if temporary {
		b.shared.leftover = "the connection has a temporary table"
	}
	return free, err
}

// read reads the claims that were not taken, and takes those that were skipped only because of their
// age. If it succeeds and none was free, it ends the transaction.
//
// Invariant: it does so by COMMIT, which waits for replicas; see awaitReplica.
func (b *batch) read(ctx context.Context, held []*store.Held, free int, consumer int16) (int, error) {
	run := func(calls ...db.Call) error {
		var trip pgx.Batch
		for _, one := range calls {
			one.Queue(&trip)
		}
		return b.conn.Conn().SendBatch(ctx, &trip).Close()
	}
	calls, end := b.store.readMany(b.claims, b.taken, held), []db.Call{{SQL: allowCommit}, {SQL: `COMMIT`}}
	timed := slices.ContainsFunc(b.claims, func(one store.Claim) bool { return !one.At.IsZero() })
	if free == 0 && !timed {
		return 0, run(append(calls, end...)...)
	}
	err := run(calls...)
	if err == nil && timed {
		var more int
		more, err = b.store.takeOld(b.claims, consumer, b.taken, held, run)
		free += more
	}
	if err == nil && free > 0 && b.holder.id == "" { // a transaction gets its ID with its first write
		err = run(b.holder.identify())
	}
	if err == nil && free == 0 {
		err = run(end...)
	}
	return free, err
}

// Context returns parent with the transaction in it; see [store.Batch].
func (b *batch) Context(parent context.Context, claim int) context.Context {
	if outer, _ := parent.Value(txKey{}).(*managedTx); outer == nil || outer.shared != &b.shared {
		parent = b.holder.stoppable(parent)
	}
	b.ownLock.watchBatch(parent, &b.store.ledger, b.use, b.claims[claim].ID)
	b.shared.handlers[claim].noteHandler(parent)
	return context.WithValue(b.watch(parent, &b.shared.signs), txKey{}, &b.shared.handlers[claim])
}

// Done closes the transaction to a handler; see [store.Batch].
func (b *batch) Done(claim int) (last bool, err error) {
	tx := &b.shared.handlers[claim]
	tx.close()
	b.holder.seen(time.Now())
	if err := cmp.Or(b.checkWaits(), b.committable()); err != nil {
		return false, err
	}
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	if tx.outgoing.direct && !tx.leaves { // its savepoints are none of the next handlers' business
		for i := range b.shared.handlers {
			b.shared.handlers[i].outgoing.direct, b.shared.handlers[i].outgoing.ids.Repeats = false, false
		}
	}
	return tx.leaves, nil
}

// Turn returns what was found with a claim; see [store.Turns].
func (b *batch) Turn(claim int) store.Turn { return b.turns.Turn(claim) }

// Drop gives a claim back; see [store.Batch].
func (b *batch) Drop(claim int) { b.dropped = append(b.dropped, claim) }

// Commit commits all that was done; see [store.Batch].
func (b *batch) Commit(ctx context.Context) error {
	defer b.holder.stopHandlers()
	b.close()
	unsent := b.sendWatched(ctx)
	b.holder.by.release(b.holder)
	if err := cmp.Or(b.checkWaits(), unsent); err != nil {
		return errors.Join(err, b.unit.Rollback(ctx))
	}
	if b.claims[0].GivesWay { // for ordering keys and deferred triggers
		b.before = []step{{sql: waitAsAlone}}
	}
	b.before = append(b.before, b.store.giveBack(b.claims, b.dropped)...)
	for _, one := range b.turns.Raise(b.dropped) {
		b.before = append(b.before, step{one.SQL, one.Args})
	}
	b.before = append(b.before, step{sql: allowCommit})
	return b.unit.Commit(ctx)
}

// Rollback undoes everything; see [store.Batch].
func (b *batch) Rollback(ctx context.Context) error {
	defer b.holder.stopHandlers()
	b.close()
	b.holder.by.release(b.holder)
	_ = b.checkWaits() // for GaveWay
	return b.unit.Rollback(ctx)
}

// Three things outlive a statement and end with its transaction: settings, temporary rows, and triggers that wait for
// COMMIT. A statement is known to leave none of them if it is an ordinary one, and names nothing that the database's
// catalog connects with them; see catalog.

var (
	_ store.Leftovers = (*batch)(nil)
	_ store.Leftovers = (*sqlBatch)(nil)
)

// Leftover says what the handlers may have left in the transaction; see [store.Leftovers].
func (b *batch) Leftover(context.Context) (string, error) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	return b.shared.leftover, nil
}

// runs notes a statement of a handler. Its caller holds the mutex.
func (s *shared) runs(sql string) {
	s.signs.stated.Store(true)
	if s.catalog == nil {
		return
	}
	said := s.catalog.Judge(sql)
	if s.leftover = cmp.Or(s.leftover, said.Leaves); said.Catches {
		s.waitAsAlone()
	}
}
