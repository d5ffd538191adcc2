package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// Queue adds a statement to the handler's transaction without waiting for its result. The statement is
// sent with the transaction's next statement or with COMMIT, so it costs no extra round trip. A whole
// batch of messages then needs only two.
//
// If the statement fails, the message that queued it fails as if its handler had returned the error,
// even if the handler has already returned. The number of affected rows is not available. Use [TxFrom]
// where it matters, as for an UPDATE that must find its row.
//
// A queued statement runs, or the transaction does not commit, even if the handler ignores an error. args are copied;
// if one of them can't be, as when it has a pointer in an unexported field, the statement runs immediately.
//
// The statements that are sent with COMMIT share a time limit of 1.25 times the consumer's HandlerTimeout. If a statement may
// have failed only because it was queued, its message runs again without queuing. That uses up no attempt.
//
// sql must be a single statement. Queue returns
// [store.ErrManagedTx] for a statement that would end the transaction or change it for other handlers (COMMIT,
// SAVEPOINT, SET and the like), [store.ErrNoTx] outside a handler, and [store.ErrTxClosed] after it has returned.
// After a statement that would end the transaction, the message fails even if the handler ignores the error.
//
// In a transaction of [WithTx], [WithSQLTx] or a [SQLStore], the statement runs immediately.
func Queue(ctx context.Context, sql string, args ...any) error {
	if tx, ok := ctx.Value(txKey{}).(*managedTx); ok {
		return tx.root().queue(ctx, sql, args)
	}
	tx, ok := ctx.Value(sqlTxKey{}).(*handlerTx)
	switch {
	case !ok:
		return store.ErrNoTx
	case tx.isClosed():
		return store.ErrTxClosed
	}
	said := sqltext.ReadGist(sql)
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if said.Ends != "" {
		tx.dropped = cmp.Or(tx.dropped, refusal(said))
		return refusal(said)
	}
	if err := refuseControl(said); err != nil {
		return err
	}
	tx.used.Store(true)
	if said.Saves {
		tx.guard(ctx)
	}
	if err := tx.stillOpen(ctx); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, sql, args...)
	return tx.mustHaveRun(err)
}

// queued is a statement that waits for the next round trip.
type queued struct {
	step
	by int // the handler, by the number of its claim
}

func (t *managedTx) queue(ctx context.Context, sql string, args []any) error {
	said := t.gists.Of(sql)
	if said.Ends != "" {
		return t.use(func() error { return t.refuseEnding(said) })
	}
	if err := refuseControl(said); err != nil {
		return err
	}
	return t.must(func() error {
		t.leaves = t.leaves || said.Leaves
		t.runs(sql)
		t.keepLocks(said, sql)
		if said.Role || t.roles.watched {
			if err := t.noteRole(ctx); err != nil {
				return err
			}
		}
		// Text that may hold several statements does not wait: only the simple protocol accepts
		// it. Nor does a setting: pgx prepares all statements of a round trip before it runs the first.
		waits := !t.given && !t.eager && !said.Several && !said.Leaves && (len(args) == 0 || fitsBatch(args))
		if waits && (!t.careful() || ctx.Err() != nil) {
			if own, copied := detach(args); copied {
				t.queued = append(t.queued, queued{step{sql, own}, t.number})
				return nil
			}
		}
		if err := t.sendWhileWritable(ctx, said); err != nil {
			return err
		}
		if err := t.sendQueued(ctx); err != nil {
			return err
		}
		_, err := t.inner.Exec(ctx, sql, args...)
		return err
	})
}

// must is use for what a handler queues or publishes.
func (t *managedTx) must(call func() error) error {
	return t.use(func() error { return t.root().mustHaveRun(call()) })
}

// mustHaveRun forbids COMMIT if err has left the transaction healthy, so that nothing else would. Its caller holds
// the mutex.
func (t *managedTx) mustHaveRun(err error) error {
	if err != nil && !t.given && t.dropped == nil && t.healthy() {
		t.dropped = notRun(err)
	}
	return err
}

func notRun(cause error) error {
	return fmt.Errorf("%w: what was queued or published has not run: %w", store.ErrAborted, cause)
}

// refuseControl rejects transaction and session control statements: after an unnoticed ROLLBACK, later
// statements would commit without the claim.
func refuseControl(g *sqltext.Gist) error {
	if g.Controls == "" {
		return nil
	}
	return fmt.Errorf("queue %s: %w", g.Controls, store.ErrManagedTx)
}

// sendQueued sends the statements that wait. Its caller holds the mutex.
func (t *managedTx) sendQueued(ctx context.Context) error {
	if len(t.queued) == 0 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err // they go on waiting
	}
	var now trip
	now.take(t.shared)
	_, err := now.read(t.inner.SendBatch(ctx, &now.Batch), t.shared)
	return t.failed(&now, err)
}

// failed returns the handler's error for a trip that has taken work out of the queue.
func (t *managedTx) failed(now *trip, err error) error {
	if err == nil {
		return nil
	}
	// The context that has ended is that of a later statement, which did not count on the time of queued ones.
	late := now.queued > 0 && errors.Is(err, context.DeadlineExceeded)
	if late || now.ofHandlers() > 1 && unsent(t.inner.Conn(), err) {
		if !t.careful() && t.beCareful() {
			err = fmt.Errorf("%w: %w", db.ErrTogether, err)
		}
		t.dropped = notRun(err) // no savepoint may hide it
	}
	return t.own(t.mustHaveRun(err))
}

// unsent reports whether a trip has failed while it was prepared, before any of its statements ran.
func unsent(conn *pgx.Conn, err error) bool {
	if _, early := errors.AsType[pgx.ErrPreprocessingBatch](err); early {
		return !db.LostEarly(err)
	}
	return db.SQLState(err) == "" && !conn.IsClosed() && !errors.Is(err, store.ErrManagedTx)
}

// goesAlong reports whether a statement can be sent in one round trip with those that wait.
func (t *managedTx) goesAlong(ctx context.Context, args []any) bool {
	return t.parent == nil && len(t.queued) > 0 && fitsBatch(args) && ctx.Err() == nil
}

// exec runs a statement of the handler behind those that wait. Its caller holds the mutex.
func (t *managedTx) exec(ctx context.Context, sql string, args []any) (pgconn.CommandTag, error) {
	if !t.goesAlong(ctx, args) {
		if err := t.root().sendQueued(ctx); err != nil {
			return pgconn.CommandTag{}, err
		}
		return t.inner.Exec(ctx, sql, args...)
	}
	var now trip
	now.take(t.shared)
	now.put(t.number, step{sql, args})
	tag, err := now.read(t.inner.SendBatch(ctx, &now.Batch), t.shared)
	return tag, t.failed(&now, err)
}

// query is exec for a statement that returns rows.
func (t *managedTx) query(ctx context.Context, sql string, args []any) (pgx.Rows, error) {
	if !t.goesAlong(ctx, args) {
		if err := t.root().sendQueued(ctx); err != nil {
			return nil, err
		}
		return t.inner.Query(ctx, sql, args...)
	}
	var now trip
	now.take(t.shared)
	now.put(t.number, step{sql, args})
	results := t.inner.SendBatch(ctx, &now.Batch)
	if err := now.readQueued(results, t.shared); err != nil {
		return nil, t.failed(&now, err)
	}
	rows, err := results.Query()
	if err != nil {
		_ = results.Close() // returns the same error
		return nil, err
	}
	return &lastRows{Rows: rows, results: results}, nil
}

// lastRows wraps the rows of a batch's last statement, and closes the batch with them.
type lastRows struct {
	pgx.Rows
	results pgx.BatchResults
	err     error
}

func (r *lastRows) Next() bool {
	if r.Rows.Next() {
		return true
	}
	r.Close()
	return false
}

func (r *lastRows) Close() {
	r.Rows.Close()
	r.err = r.results.Close()
}

func (r *lastRows) Err() error { return cmp.Or(r.Rows.Err(), r.err) }

// execQueued reads the answer to a statement that was queued.
func execQueued(results pgx.BatchResults) error {
	tag, err := results.Exec()
	if err == nil && endsTx(tag) {
		return fmt.Errorf("%s: %w", tag, store.ErrManagedTx)
	}
	return err
}

// endsTx reports whether a statement with this tag has ended the transaction.
func endsTx(tag pgconn.CommandTag) bool {
	switch tag.String() {
	case "COMMIT", "ROLLBACK", "PREPARE TRANSACTION":
		return true
	}
	return false
}

// blame attributes err to a claim, if the unit has several.
func (s *shared) blame(number int, err error) error {
	if len(s.handlers) > 1 && number != ofStore {
		return &store.ClaimError{Claim: number, Err: err}
	}
	return err
}

// own unwraps a ClaimError that blames this handler, since the handler is the one that receives it.
func (t *managedTx) own(err error) error {
	if fault, is := errors.AsType[*store.ClaimError](err); is && fault.Claim == t.number {
		return fault.Err
	}
	return err
}

// detach copies the arguments of a statement that is sent later, because the handler may reuse their memory. It
// reports false if one of them can't be copied; the statement must then be sent at once.
func detach(args []any) ([]any, bool) {
	copies := make([]any, len(args))
	for i, arg := range args {
		switch value := arg.(type) {
		case nil, string, int, int32, int64, float64, bool, time.Time:
			copies[i] = arg
		case []byte:
			copies[i] = bytes.Clone(value)
		default:
			own := reflect.New(reflect.TypeOf(arg)).Elem()
			if own.Set(reflect.ValueOf(arg)); !unshare(own, deepestArgument) {
				return nil, false
			}
			copies[i] = own.Interface()
		}
	}
	return copies, true
}

// deepestArgument ends the copying of an argument that refers to itself.
const deepestArgument = 8

// unshare replaces all memory that v refers to by a copy. It reports false if an unexported field refers to any.
func unshare(v reflect.Value, depth int) bool {
	switch kind := v.Kind(); {
	case flat(v.Type()):
		return true
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if !unshare(v.Field(i), depth) {
				return false
			}
		}
		return true
	case kind == reflect.Array:
		return unshareEach(v, depth)
	case v.IsZero():
		return true
	case !v.CanSet() || depth == 0:
		return false
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		return flat(v.Type().Elem()) || unshareEach(v, depth-1)
	case kind == reflect.Pointer:
		own, ok := copyOf(v.Elem(), depth-1)
		v.Set(own.Addr())
		return ok
	case kind == reflect.Interface:
		own, ok := copyOf(v.Elem(), depth-1)
		v.Set(own)
		return ok
	case kind == reflect.Map && flat(v.Type().Key()):
		all := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			own, ok := copyOf(value, depth-1)
			if !ok {
				return false
			}
			all.SetMapIndex(key, own)
		}
		v.Set(all)
		return true
	}
	return false
}

func unshareEach(list reflect.Value, depth int) bool {
	for i := range list.Len() {
		if !unshare(list.Index(i), depth) {
			return false
		}
	}
	return true
}

func copyOf(v reflect.Value, depth int) (reflect.Value, bool) {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	return own, unshare(own, depth)
}

// flat reports whether values of a type refer to no memory that can change.
func flat(t reflect.Type) bool {
	switch kind := t.Kind(); kind {
	case reflect.Array:
		return flat(t.Elem())
	case reflect.Struct:
		return t == reflect.TypeFor[time.Time]()
	default:
		return kind <= reflect.Complex128 || kind == reflect.String
	}
}
