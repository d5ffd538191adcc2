package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/catalog"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

type txKey struct{}

// TxFrom returns the handler's transaction, or the one set by [WithTx]. It returns [store.ErrNoTx] if
// ctx has neither, or if the consumer's store is not a [Store]. The transaction is non-nil even then,
// and every call on it fails with that error.
//
// Commit and Rollback fail with [store.ErrManagedTx]; Begin creates a savepoint. A statement that would end the
// transaction is not sent: it fails with the same error, and so does the message, even if the handler ignores that.
//
// After the handler has returned, every call fails with [store.ErrTxClosed]. Concurrent calls are serialized; rows must
// be closed before the next call.
func TxFrom(ctx context.Context) (pgx.Tx, error) {
	if tx, ok := ctx.Value(txKey{}).(*managedTx); ok {
		tx.root().signs.asked.Store(true)
		return tx, nil
	}
	return &managedTx{shared: new(shared), closed: true, reason: store.ErrNoTx}, store.ErrNoTx
}

// managedTx is a transaction as a handler may use it. A savepoint is one too, with the
// transaction as its parent.
type managedTx struct {
	inner   pgx.Tx
	parent  *managedTx // nil: the transaction itself
	*shared            // nil in a savepoint
	number  int        // of its claim in a batch
	given   bool       // by WithTx, so that it may be a mock, and ends elsewhere
	over    bool       // the savepoint was committed or rolled back; guarded by mu
	held    bool       // it is what the handle of Joined uses, which holds the mutex meanwhile

	used atomic.Bool // by a handler, or by the store for one

	// These are guarded by mu, and of the transaction itself.
	closed   bool
	reason   error // why it is closed
	leaves   bool  // see gist
	outgoing outgoing
	ends     <-chan struct{} // with its handler's context
	leave    func()          // see noteHandler
}

// shared is what the handlers of a batch share, which use a transaction one after another.
type shared struct {
	gists    *sqltext.Gists // nil for one of WithTx
	setbacks *setbacks
	signs    signs
	observed *observed // nil except in observe mode

	store      *Store // nil for one of WithTx
	savepoints joined.Savepoints
	// types is held while the handle of Joined uses the connection's map of types, which it must not once closed is set.
	types sync.Mutex

	mu       sync.Mutex       // guards the rest, and makes calls take turns
	cause    error            // the statement that has aborted the transaction or closed its connection
	dropped  error            // forbids COMMIT: something that was queued or published has not run, or see refuseEnding
	stale    bool             // arguments did not fit; pgx keeps what it knows of the statement, though its table may have changed
	eager    bool             // nothing may wait in the queue, since a handler can bypass it
	buffered bool             // a message has waited in the outgoing of a handler
	staged   *ledger          // has stored a message ahead of COMMIT, which later ones must not pass
	readOnly bool             // the transaction has refused a write, or a savepoint of it may have
	ended    bool             // a statement of a handler ended the transaction
	exposed  exposure         // by Conn
	catalog  *catalog.Catalog // nil unless it is a batch
	leftover string           // see [store.Leftovers]
	open     func() error     // begins the transaction at its first use; nil if it has begun
	troubles *troubles        // nil unless it is a batch, its handler answers with a status, or its level is strict
	holder   *holder          // nil unless it is a batch that gives way
	roles    roleUse          // by handlers
	handlers []managedTx      // of all claims, in their order; nil for one of WithTx
	queued   []queued         // waits for the next round trip
	turns    []turn           // in which messages were appended, where there are several handlers
}

// root is the transaction that a savepoint is in; its mutex serves all of them.
func (t *managedTx) root() *managedTx {
	for t.parent != nil {
		t = t.parent
	}
	return t
}

// use is like ask, and also marks the transaction as used by the handler.
func (t *managedTx) use(call func() error) error {
	t.root().used.Store(true)
	return t.ask(call)
}

// ask runs call unless the transaction is closed or has ended, and records whether it failed or ended the transaction.
func (t *managedTx) ask(call func() error) error {
	root := t.root()
	if !t.held {
		root.mu.Lock()
		defer root.mu.Unlock()
	}
	if root.closed {
		return root.reason
	}
	if !t.held {
		root.savepoints.Cross()
	}
	if open := root.open; open != nil {
		root.open = nil
		if err := open(); err != nil {
			root.closed, root.reason = true, err
			return err
		}
	}
	if misfit(root.cause) && !root.given && root.inner.Conn().IsClosed() { // "conn closed" would pass for an outage
		return root.cause
	}
	if root.hasEnded() {
		return fmt.Errorf("use transaction: %w", errEnded)
	}
	root.troubles.catchUp(root.inner)
	root.signs.inside.Store(true)
	err := call()
	root.troubles.note(err)
	root.signs.inside.Store(false)
	if err != nil && db.SQLState(err) == db.ReadOnlyTransaction {
		root.readOnly = true
	}
	if !root.given && root.healthy() {
		root.cause = nil
	} else if root.cause == nil {
		root.cause = err
	}
	root.ended = root.hasEnded()
	return err
}

// healthy reports whether the transaction could still commit, as after an error that the driver raised before sending.
func (t *managedTx) healthy() bool {
	conn := t.inner.Conn().PgConn()
	if late, is := t.inner.(*lateTx); is && late.failed != nil {
		return false
	}
	return !conn.IsClosed() && conn.TxStatus() != 'E'
}

func (t *managedTx) close() {
	t.checkHandle()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seal()
}

// seal is close for callers that hold the mutex.
func (t *managedTx) seal() {
	t.types.Lock()
	defer t.types.Unlock()
	if !t.closed {
		t.closed, t.reason = true, store.ErrTxClosed
	}
	if t.leave != nil {
		t.leave()
		t.leave = nil
	}
}

func (t *managedTx) isClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed
}

func (s *shared) endedByHandler() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended
}

// metReadOnly reports whether a statement of a handler has failed since the server does not write.
func (s *shared) metReadOnly() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cause != nil && db.SQLState(s.cause) == db.ReadOnlyTransaction
}

// unfit reports whether the driver has closed the connection since an argument does not fit its parameter.
// That is no fault of the server: it happens again with the same message.
func (s *shared) unfit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return misfit(s.cause)
}

// misfit reports whether a statement or its arguments were refused while the driver prepared a round trip.
func misfit(err error) bool {
	_, early := errors.AsType[pgx.ErrPreprocessingBatch](err)
	return early && !db.LostEarly(err)
}

// cutShort reports whether the driver has closed the connection since the context of a statement ended.
func (s *shared) cutShort() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := errors.Is(s.cause, context.DeadlineExceeded) || errors.Is(s.cause, context.Canceled)
	return ended && !errors.Is(s.cause, db.ErrTogether)
}

// incomplete returns an error if something that the handler has asked for has not run and never will.
func (s *shared) incomplete() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// abortedBy names the statement's error that aborted the transaction, if it passed here.
func (s *shared) abortedBy() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cause == nil {
		return store.ErrAborted
	}
	return fmt.Errorf("%w: %w", store.ErrAborted, s.cause)
}

// Begin makes a savepoint.
func (t *managedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	var nested pgx.Tx
	err := t.use(func() (err error) {
		if err := t.root().sendAll(ctx); err != nil {
			return err
		}
		nested, err = t.inner.Begin(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &managedTx{inner: nested, parent: t}, nil
}

// Commit releases a savepoint; on the transaction itself it fails.
func (t *managedTx) Commit(ctx context.Context) error {
	if t.parent == nil {
		return t.refuse()
	}
	return t.use(func() error {
		if !t.over && ctx.Err() == nil { // else pgx sends nothing, and the savepoint ends all the same
			if err := t.root().sendQueued(ctx); err != nil {
				return err
			}
		}
		t.over = true
		return t.inner.Commit(ctx)
	})
}

// Rollback goes back to a savepoint, and so recovers from what failed since; on the transaction
// itself it fails.
func (t *managedTx) Rollback(ctx context.Context) error {
	if t.parent == nil {
		return t.refuse()
	}
	return t.use(func() error {
		ended := t.over
		t.over = true
		if err := t.inner.Rollback(ctx); err != nil || ended {
			return err // nothing was undone, so what is queued still has to run
		}
		return t.root().wentBack(ctx)
	})
}

// wentBack follows the rollback to a savepoint. Its caller holds the mutex.
func (t *managedTx) wentBack(ctx context.Context) error {
	// Invariant: statements queued before the savepoint were sent with it.
	t.queued, t.cause, t.roles.undone = nil, nil, true
	if t.eager { // a handler may go on with what it has got in the savepoint
		t.goUnseen()
		if err := t.sendQueued(ctx); err != nil {
			return err
		}
	}
	if t.exposed.lent { // the guard may have gone with the savepoint
		return t.expose(ctx, true)
	}
	return nil
}

func (t *managedTx) refuse() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return t.reason
	}
	return store.ErrManagedTx
}

func (t *managedTx) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	err = t.use(func() (err error) {
		if err := t.root().before(ctx, sql); err != nil {
			return err
		}
		tag, err = t.exec(ctx, sql, args)
		if tag.String() == "COMMIT" {
			t.root().ended = true
		}
		if !t.root().given {
			db.ForgetDefaults(t.inner.Conn(), tag)
		}
		return err
	})
	return tag, err
}

func (t *managedTx) Query(ctx context.Context, sql string, args ...any) (rows pgx.Rows, err error) {
	err = t.use(func() (err error) {
		if err := t.root().before(ctx, sql); err != nil {
			return err
		}
		if rows, err = t.query(ctx, sql, args); err == nil && t.root().troubles != nil {
			t.root().troubles.unread = rows.Err
		}
		return err
	})
	if rows == nil { // pgx promises rows even with an error
		rows = failedRows{err}
	}
	return rows, err
}

func (t *managedTx) QueryRow(ctx context.Context, sql string, args ...any) (row pgx.Row) {
	if t.root().given {
		err := t.use(func() error {
			if err := t.root().refuseEnding(sqltext.ReadGist(sql)); err != nil {
				return err
			}
			row = t.inner.QueryRow(ctx, sql, args...)
			return nil
		})
		if err != nil {
			return failedRows{err}
		}
		return row
	}
	rows, err := t.Query(ctx, sql, args...)
	if err != nil {
		return failedRows{err}
	}
	return oneRow{t, rows}
}

func (t *managedTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (n int64, err error) {
	err = t.use(func() (err error) {
		t.root().runs("COPY " + table.Sanitize())
		if err := t.root().sendQueued(ctx); err != nil {
			return err
		}
		n, err = t.inner.CopyFrom(ctx, table, columns, from)
		return err
	})
	return n, err
}

func (t *managedTx) SendBatch(ctx context.Context, batch *pgx.Batch) (results pgx.BatchResults) {
	err := t.use(func() error {
		for _, one := range batch.QueuedQueries {
			if err := t.root().before(ctx, one.SQL); err != nil {
				return err
			}
		}
		if err := t.root().sendQueued(ctx); err != nil {
			return err
		}
		if results = t.inner.SendBatch(ctx, batch); t.root().troubles != nil {
			t.root().troubles.unread = results.Close
		}
		if root := t.root(); !root.given && t.inner.Conn().IsClosed() && root.cause == nil {
			root.cause = results.Close() // repeated calls return the same error
		}
		return nil // its errors come with its results
	})
	if err != nil {
		return pgx.FailedBatchResults(batch, err)
	}
	return results
}

func (t *managedTx) Prepare(ctx context.Context, name, sql string) (described *pgconn.StatementDescription, err error) {
	err = t.use(func() (err error) {
		if err := t.root().before(ctx, sql); err != nil {
			return err
		}
		if err := t.root().sendQueued(ctx); err != nil {
			return err
		}
		described, err = t.inner.Prepare(ctx, name, sql)
		return err
	})
	return described, err
}

// LargeObjects works on the transaction directly; it panics when that is closed, since it
// has no other way to say so.
func (t *managedTx) LargeObjects() (objects pgx.LargeObjects) {
	if err := t.use(func() error {
		objects = t.inner.LargeObjects()
		t.root().goUnseen()
		return t.root().sendQueued(context.Background())
	}); err != nil {
		panic(err)
	}
	return objects
}

// Conn is the connection, for what pgx.Tx does not offer; nil when the transaction is
// closed. A COMMIT on it fails, and any end of the transaction is found out before the unit commits.
// Each call costs a round trip, and guarding the transaction up to three more.
func (t *managedTx) Conn() (conn *pgx.Conn) {
	err := t.use(func() error {
		nested := t.root().leaves || t.root().outgoing.direct
		t.root().signs.stated.Store(true)
		// Statements on the raw connection are invisible here, and may include a savepoint or a SET.
		t.root().leaves = true
		t.root().leftover = cmp.Or(t.root().leftover, "the handler uses Conn, whose statements oncebox can't see")
		t.root().goUnseen()
		if err := t.root().sendAll(context.Background()); err != nil {
			return err
		}
		if late, is := t.inner.(*lateTx); is {
			if err := late.begin(context.Background()); err != nil {
				return err
			}
		}
		conn = t.inner.Conn()
		return cmp.Or(t.root().expose(context.Background(), nested), t.root().noteRole(context.Background()))
	})
	if errors.Is(err, errEnded) { // the handler has had it before, and does not expect nil
		return t.inner.Conn()
	}
	return conn
}

// goUnseen prepares for statements that bypass the transaction. Its caller holds the mutex, and then sends what is queued.
func (t *managedTx) goUnseen() {
	if t.eager = true; t.holder != nil && t.healthy() {
		t.waitAsAlone()
	}
}

// oneRow is the answer of QueryRow.
type oneRow struct {
	tx   *managedTx // nil if the rows have been read whole
	rows pgx.Rows
}

// Scan reads the first row, or fails with pgx.ErrNoRows.
func (r oneRow) Scan(into ...any) error {
	defer r.rows.Close()
	if !r.rows.Next() {
		if err := r.rows.Err(); err != nil && r.tx != nil {
			return r.tx.use(func() error { return err })
		}
		return cmp.Or(r.rows.Err(), pgx.ErrNoRows)
	}
	err := r.rows.Scan(into...)
	r.rows.Close()
	return cmp.Or(err, r.rows.Err())
}

// WithTx returns a copy of ctx in which [TxFrom] finds tx, so that a handler can run without a consumer
// or a claim. It is meant for unit tests, which inspect the handler's writes and then roll back. tx may
// be a mock: its Conn method is called only if the handler calls it.
//
// The handler sees the same behaviour as in production: Commit, Rollback and statements that would end tx fail
// with [store.ErrManagedTx], Begin creates a savepoint, and a pool with [GuardPool] rejects its context. tx
// stays open when the handler returns, and the caller must end it.
//
// Outbox messages are written immediately with [pgx.Tx.SendBatch], and need the oncebox tables. They
// are published if tx commits, and their derived IDs differ for each call to WithTx. Relays
// find them as with [Store.Tx].
func WithTx(ctx context.Context, tx pgx.Tx) context.Context {
	switch handlers, is := tx.(*managedTx); {
	case is:
		return context.WithValue(ctx, txKey{}, handlers)
	case tx == nil:
		return context.WithValue(ctx, txKey{}, nil)
	}
	return context.WithValue(ctx, txKey{}, &managedTx{inner: tx, shared: new(shared), given: true, outgoing: ownOutgoing()})
}

// WithSQLTx is like [WithTx], for handlers that call [SQLTxFrom]. They receive tx itself, so Commit and
// Rollback succeed, whereas under a consumer the message would fail with [store.ErrManagedTx].
func WithSQLTx(ctx context.Context, tx *sql.Tx) context.Context {
	if own, is := handlersContext(ctx, tx); is {
		return own
	}
	if tx == nil {
		return context.WithValue(ctx, sqlTxKey{}, nil)
	}
	return context.WithValue(ctx, sqlTxKey{}, &handlerTx{Tx: tx, savepoints: new(joined.Savepoints), outgoing: ownOutgoing()})
}

// ownOutgoing returns the state for messages outside a unit of work. They are written immediately, with
// IDs derived from a random claim.
func ownOutgoing() outgoing {
	var claim dedup.ClaimID
	_, _ = rand.Read(claim[:]) // never fails
	return outgoing{ids: store.MessageIDs{Claim: claim, Repeats: true}, direct: true}
}

// failedRows are the rows of a query that was not sent.
type failedRows struct{ err error }

var (
	_ pgx.Rows = failedRows{}
	_ pgx.Row  = failedRows{}
)

func (failedRows) Close()                                       {}
func (r failedRows) Err() error                                 { return r.err }
func (failedRows) CommandTag() pgconn.CommandTag                { return pgconn.CommandTag{} }
func (failedRows) FieldDescriptions() []pgconn.FieldDescription { return nil }
func (failedRows) Next() bool                                   { return false }
func (r failedRows) Scan(...any) error                          { return r.err }
func (r failedRows) Values() ([]any, error)                     { return nil, r.err }
func (failedRows) RawValues() [][]byte                          { return nil }
func (failedRows) Conn() *pgx.Conn                              { return nil }
func (failedRows) TypeMap() *pgtype.Map                         { return nil }
