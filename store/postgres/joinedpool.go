package postgres

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
)

// Joined returns a handle to give to repositories, or to the New of sqlc, in place of the pool. A statement that has a handler's context,
// or one derived from it, runs in that handler's transaction. Any other runs on the pool, so one repository serves handlers and HTTP.
//
// In a handler it behaves as the handle of [SQLStore.Joined] does, and refuses and logs the same. The differences are:
//
//   - A transaction goes where the context of its Begin does.
//   - The transaction of [TxFrom] does not take turns with the handle. Any use of it counts as a write beside a repository's open transaction.
//   - The source of CopyFrom must not wait for another statement of the handler.
func (s *Store) Joined() *JoinedPool {
	s.joins.Store(true)
	return &JoinedPool{store: s}
}

// JoinedPool is the handle of [Store.Joined]. Its methods are like those of a pgxpool.Pool, and are safe for concurrent use.
type JoinedPool struct {
	store *Store
	// The rest is for the statements of a joinedTx, which is either on the pool or in a handler.
	onPool pgx.Tx
	in     pgxHandler
	own    *joined.Savepoint
	outer  *JoinedPool // of a nested one
	ended  bool
	// In observe mode, watch follows a transaction on the pool as watched.
	watch   *joined.Watch
	watched *joined.Watched
}

func (p *JoinedPool) hasEnded() bool { return p != nil && (p.ended || p.outer.hasEnded()) }

// pgxQuerier is a pool or a transaction.
type pgxQuerier interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error)
}

// handlerOf returns the transaction of the handler of ctx, or nil. In observe mode it may return what watches the pool instead.
func (p *JoinedPool) handlerOf(ctx context.Context) (*managedTx, *joined.Watch) {
	tx, is := ctx.Value(txKey{}).(*managedTx)
	if !is || tx.root().store != nil && tx.root().store.pool != p.store.pool { // that may be another database
		return nil, p.watch
	}
	if watch, joins := (pgxHandler{tx: tx.root()}).Observed(); watch != nil && p.own == nil && (!joins || p.onPool != nil) {
		return nil, watch
	}
	return tx.root(), nil
}

// run gives a statement where it goes. held is nil on the pool, and otherwise the same as on.
func (p *JoinedPool) run(ctx context.Context, query string, statement func(on pgxQuerier, held *managedTx) error) error {
	found, watch := p.handlerOf(ctx)
	in := p.in
	switch isTx := p.onPool != nil || p.own != nil; {
	case p.hasEnded():
		return pgx.ErrTxClosed
	case found == nil:
	case !isTx:
		in = pgxHandler{found, p.store}
	case !found.given && (in.tx == nil || in.tx.shared != found.shared): // one of WithTx may stand for this very transaction
		return joined.Refuse(ctx, pgxHandler{found, p.store}, joined.ErrForeignTx)
	}
	if in.tx != nil {
		return joined.Run(ctx, in, p.own, false, query, func(tx heldTx) error { return statement(tx, tx.managedTx) })
	}
	var on pgxQuerier = p.store.pool
	if p.onPool != nil {
		on = p.onPool
	}
	if watch == nil {
		if err := p.store.refuseStray(ctx, query); err != nil {
			return err
		}
	} else if p.onPool != nil && watch != p.watch {
		watch.Tell(joined.ErrForeignTx)
	}
	err := statement(on, nil)
	watch.Ran(p.watched, query, err)
	return err
}

// Exec runs a statement.
func (p *JoinedPool) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	err = p.run(ctx, sql, func(on pgxQuerier, _ *managedTx) (err error) {
		tag, err = on.Exec(ctx, sql, args...)
		return err
	})
	return tag, err
}

// Query runs a statement that returns rows. In a handler they are read whole, and can be scanned until it returns.
func (p *JoinedPool) Query(ctx context.Context, sql string, args ...any) (rows pgx.Rows, err error) {
	var whole *wholeRows
	err = p.run(ctx, sql, func(on pgxQuerier, held *managedTx) (err error) {
		if rows, err = on.Query(ctx, sql, args...); err != nil || held == nil { //nolint:sqlclosecheck // the caller or readRows closes them
			return err
		}
		whole = readRows(held.root(), rows)
		return held.met(whole.last)
	})
	switch {
	case whole != nil && (err == nil || whole.last != nil):
		return whole, nil //nolint:nilerr // its error follows its rows
	case err != nil:
		return failedRows{err}, err
	}
	if _, watch := p.handlerOf(ctx); watch != nil {
		return watchedRows{rows, func(err error) { watch.Failed(p.watched, sql, err) }}, nil
	}
	return rows, nil
}

// watchedRows tell observe mode of an error that comes with them.
type watchedRows struct {
	pgx.Rows
	tell func(error)
}

func (r watchedRows) Err() error {
	r.tell(r.Rows.Err())
	return r.Rows.Err()
}

// QueryRow runs a statement that returns one row. Its error, or [pgx.ErrNoRows], is returned by Scan.
func (p *JoinedPool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	rows, _ := p.Query(ctx, sql, args...) //nolint:sqlclosecheck // Scan closes them, and returns their error
	return oneRow{rows: rows}
}

// SendBatch runs the statements of a batch. In a handler their results are read whole, and a refused write undoes them all, as on a pool.
func (p *JoinedPool) SendBatch(ctx context.Context, batch *pgx.Batch) (results pgx.BatchResults) {
	var all strings.Builder
	for _, one := range batch.QueuedQueries {
		all.WriteString(one.SQL + "\n;")
	}
	var whole *wholeBatch
	err := p.run(ctx, all.String(), func(on pgxQuerier, held *managedTx) error {
		if held == nil {
			results = on.SendBatch(ctx, batch)
			return nil
		}
		whole = readBatch(ctx, held, batch)
		results = whole
		return held.met(whole.last)
	})
	if err != nil && (whole == nil || whole.last == nil) {
		return pgx.FailedBatchResults(batch, err)
	}
	return results
}

// CopyFrom inserts rows with COPY, and returns their number.
func (p *JoinedPool) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (n int64, err error) {
	err = p.run(ctx, "COPY "+table.Sanitize(), func(on pgxQuerier, held *managedTx) (err error) {
		if source := from; held != nil {
			from = pgx.CopyFromFunc(func() ([]any, error) {
				held.root().types.Unlock() // the source may scan rows
				defer held.root().types.Lock()
				if !source.Next() {
					return nil, source.Err()
				}
				return source.Values()
			})
		}
		n, err = on.CopyFrom(ctx, table, columns, from)
		return err
	})
	return n, err
}

// Ping checks a connection of the pool. In a handler, whose claim has just been taken, it sends nothing.
func (p *JoinedPool) Ping(ctx context.Context) error {
	if found, _ := p.handlerOf(ctx); found != nil {
		return nil
	}
	return p.store.pool.Ping(ctx)
}

// Begin is BeginTx without options.
func (p *JoinedPool) Begin(ctx context.Context) (pgx.Tx, error) {
	return p.BeginTx(ctx, pgx.TxOptions{})
}

var (
	strictLevels = map[pgx.TxIsoLevel]sql.IsolationLevel{pgx.RepeatableRead: sql.LevelRepeatableRead, pgx.Serializable: sql.LevelSerializable}
	errOwnQuery  = errors.New("a transaction in a handler is a savepoint, which can have no BeginQuery or CommitQuery")
)

// BeginTx begins a transaction, which in a handler is a savepoint. There BeginQuery, CommitQuery and a stricter level than the
// consumer's are refused, and fail the attempt.
func (p *JoinedPool) BeginTx(ctx context.Context, options pgx.TxOptions) (_ pgx.Tx, err error) {
	found, watch := p.handlerOf(ctx)
	tx := &joinedTx{JoinedPool: JoinedPool{store: p.store, in: pgxHandler{found, p.store}, watch: watch}}
	switch {
	case tx.in.tx == nil:
		if tx.onPool, err = p.store.pool.BeginTx(ctx, options); err == nil {
			tx.watched = watch.Begin(strictLevels[options.IsoLevel], options.AccessMode == pgx.ReadOnly)
		}
	case options.BeginQuery != "" || options.CommitQuery != "":
		err = joined.Refuse(ctx, tx.in, errOwnQuery)
	default:
		tx.own, err = joined.Begin(ctx, tx.in, &sql.TxOptions{Isolation: strictLevels[options.IsoLevel], ReadOnly: options.AccessMode == pgx.ReadOnly})
	}
	if err != nil {
		return nil, err
	}
	return tx, nil
}

// joinedTx is a repository's transaction. Like any of pgx, it is for one goroutine at a time.
type joinedTx struct {
	JoinedPool
	depth int // above 0, it is a savepoint in such a transaction
}

func (t *joinedTx) savepoint() string { return fmt.Sprint("SAVEPOINT oncebox_nested_", t.depth) }

func (t *joinedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested := &joinedTx{t.JoinedPool, t.depth + 1}
	nested.outer = &t.JoinedPool
	if _, err := t.Exec(ctx, nested.savepoint()); err != nil {
		return nil, err
	}
	return nested, nil
}

func (t *joinedTx) Commit(ctx context.Context) error   { return t.end(ctx, true) }
func (t *joinedTx) Rollback(ctx context.Context) error { return t.end(ctx, false) }

func (t *joinedTx) end(ctx context.Context, commits bool) (err error) {
	switch {
	case t.ended:
		err = pgx.ErrTxClosed
	case t.depth > 0 && commits:
		_, err = t.Exec(ctx, `RELEASE `+t.savepoint())
	case t.depth > 0:
		_, err = t.Exec(ctx, `ROLLBACK TO `+t.savepoint()+`; RELEASE `+t.savepoint())
	case t.own == nil && commits:
		t.watch.End(t.watched, true)
		err = t.onPool.Commit(ctx)
	case t.own == nil:
		t.watch.End(t.watched, false)
		err = t.onPool.Rollback(ctx)
	default:
		if err = joined.End(t.in, t.own, commits); commits && db.SQLState(err) == db.InFailedTransaction {
			err = pgx.ErrTxCommitRollback
		}
	}
	t.ended = true
	return err
}

// look calls what only a transaction has.
func (t *joinedTx) look(ctx context.Context, call func(pgx.Tx) error) error {
	return t.run(ctx, joined.ReadsOnly, func(on pgxQuerier, _ *managedTx) error { return call(on.(pgx.Tx)) }) //nolint:forcetypeassert // it is never the pool
}

func (t *joinedTx) Prepare(ctx context.Context, name, sql string) (described *pgconn.StatementDescription, err error) {
	err = t.look(ctx, func(tx pgx.Tx) (err error) { described, err = tx.Prepare(ctx, name, sql); return err })
	return described, err
}

func (t *joinedTx) LargeObjects() (objects pgx.LargeObjects) {
	if err := t.look(context.Background(), func(tx pgx.Tx) error { objects = tx.LargeObjects(); return nil }); err != nil {
		panic(err) // it has no other way to say so
	}
	return objects
}

func (t *joinedTx) Conn() (conn *pgx.Conn) {
	_ = t.look(context.Background(), func(tx pgx.Tx) error { conn = tx.Conn(); return nil }) // nil says that it has ended
	return conn
}

// pgxHandler is a handler's transaction as a [joined.HandlerOn].
type pgxHandler struct {
	tx *managedTx
	of *Store
}

func (h pgxHandler) HasReturned() bool              { return h.tx.isClosed() }
func (h pgxHandler) Savepoints() *joined.Savepoints { return &h.tx.savepoints }

func (h pgxHandler) Observed() (*joined.Watch, bool) { return h.tx.observed.route(false) }

func (h pgxHandler) Use(ctx context.Context, late error, statements func(heldTx) error) error {
	t := h.tx
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed && errors.Is(late, t.reason) {
		h.of.reportLate(ctx, t.outgoing.ids.Claim)
		return late
	}
	t.types.Lock()
	defer t.types.Unlock()
	t.signs.asked.Store(true)
	held := &managedTx{parent: t, held: true}
	_ = held.use(func() error { held.inner = t.inner; return nil }) // it may open the transaction; each statement meets its error too
	err := statements(heldTx{held})
	if err != nil && bell.Closed(t.ends) { // code that was written for a pool knows of no such end, and may ignore it
		t.dropped = cmp.Or(t.dropped, notRun(err))
	}
	return err
}

// heldTx is a handler's transaction while the handle has it.
type heldTx struct{ *managedTx }

// ExecContext runs a statement of package joined. Unlike a handler's savepoint, it does not end a batch.
func (t heldTx) ExecContext(ctx context.Context, query string, _ ...any) (sql.Result, error) {
	var tag pgconn.CommandTag
	err := t.use(func() (err error) {
		back := strings.HasPrefix(query, "ROLLBACK")
		if !back {
			err = t.root().sendAll(ctx)
		}
		if err == nil {
			tag, err = t.inner.Exec(ctx, query)
		}
		if err == nil && back {
			err = t.root().wentBack(ctx)
		}
		return err
	})
	return driver.RowsAffected(tag.RowsAffected()), err
}

// met notes and returns an error that has come with results.
func (t *managedTx) met(err error) error {
	_ = t.use(func() error { return err }) // a broken transaction has an error of its own
	return err
}

// noteHandler is called on the goroutine that is about to run the handler.
func (t *managedTx) noteHandler(ctx context.Context) {
	if !t.store.joins.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ends = ctx.Done(); t.leave == nil && !t.closed {
		t.leave = t.store.handling.enter(joined.RefuserOf[heldTx](pgxHandler{t, t.store}))
	}
}

// checkHandle forbids COMMIT if a handler that has just returned has left work of the handle unfinished.
func (s *shared) checkHandle() {
	if err := s.savepoints.Unfinished(); err != nil { // the mutex would wait for a goroutine's statement
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dropped = cmp.Or(s.dropped, err)
	}
}
