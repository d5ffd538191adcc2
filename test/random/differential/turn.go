package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// memory is what a handler keeps between its runs. Each book has its own.
type memory struct {
	mu       sync.Mutex // guards the rest, and is held while the handler runs
	buffer   [16]byte
	args     [4]any
	text     string
	stumbled map[string]bool // messages that have had their passing error
	mended   bool            // its bug was fixed before a redrive
}

// turn is one run of the handler, in the trial or in the reference. Steps use nothing else.
type turn struct {
	*memory
	book string // tells apart the rows and events of consumers
	msg  *message.Message
	role string        // has rights on the handler's tables only
	slow time.Duration // how long a slow statement takes

	pgx pgx.Tx  // the transaction or the innermost savepoint; nil on database/sql
	sql querier // nil on pgx
	// joined means that the trial uses the handle of Joined, and inOwn that a repository's own transaction is open there.
	joined, inOwn bool
	mode          []any // goes before the arguments of each statement
	enqueue       func(ctx context.Context, sql string, args ...any) error
	send          func(ctx context.Context, event *message.Message) error
	// takeBack delays a message, and cancels it.
	takeBack func(ctx context.Context) (canceled int, err error)
	// start starts a saga, unless its key has one.
	start func(ctx context.Context, key string) (joined bool, err error)

	returned   []*message.Message
	deferred   []func()
	savepoints int
	byStore    int  // writes of the reference that the trial leaves to oncebox
	buffered   bool // it has queued or published something
	mayFail    bool // see "What may differ" in doc.go
	timedOut   bool // it has ignored that the context of a statement had expired
}

// querier is a transaction of database/sql, or the handle of Joined.
type querier interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// errReturn makes the handler return nil at once.
var errReturn = errors.New("return")

// handle runs the lines that apply to the message.
func (t *turn) handle(ctx context.Context, lines []line) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer func() {
		for _, call := range slices.Backward(t.deferred) {
			call()
		}
	}()
	for _, one := range lines {
		if !strings.Contains(t.msg.Metadata.Get("marks"), one.only) {
			continue
		}
		run := func(ctx context.Context) error { return one.step.run(ctx, t) }
		for _, around := range slices.Backward(one.around) {
			inner := run
			run = func(ctx context.Context) error { return around.run(ctx, t, inner) }
		}
		if err := run(ctx); errors.Is(err, errReturn) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// sendReturned publishes what the handler returns, for wirings that take no messages from it.
func (t *turn) sendReturned(ctx context.Context) error {
	for _, event := range t.returned {
		if err := t.send(ctx, event); err != nil {
			return err
		}
	}
	return nil
}

func (t *turn) tenant() string { return t.msg.Metadata.Get("tenant") }

func (t *turn) number() int {
	number, _ := strconv.Atoi(t.msg.Metadata.Get("number")) // 0 shows in the rows
	return number
}

// row returns the arguments of insertLine.
func (t *turn) row(step string, note any) []any {
	return []any{t.book, t.msg.UUID, step, fmt.Sprint(note)}
}

// stumbles is true once for each message. Two passing errors could use up attempts that a batch does not count.
func (t *turn) stumbles() bool {
	first := !t.stumbled[t.msg.UUID]
	t.stumbled[t.msg.UUID] = true
	return first
}

// reused writes the message's ID into the one buffer of the handler.
func (t *turn) reused() []byte {
	return fmt.Appendf(t.buffer[:0], "%-8s", t.msg.UUID)
}

func (t *turn) event(payload []byte) *message.Message {
	event := message.NewMessage("", payload)
	event.Metadata.Set("key", t.book+"/"+t.tenant())
	event.Metadata.Set("cause", t.msg.UUID)
	return event
}

func (t *turn) publish(ctx context.Context, event *message.Message) error {
	t.buffered = true
	return t.send(ctx, event)
}

func (t *turn) startSaga(ctx context.Context, key string) error {
	joined, err := t.start(ctx, t.book+" "+key)
	if t.mayFail = t.mayFail || err != nil; err != nil {
		return err
	}
	return t.exec(ctx, insertLine, t.row("saga joined", joined)...)
}

func (t *turn) queue(ctx context.Context, sql string, args ...any) error {
	t.buffered = true
	err := t.enqueue(ctx, sql, args...)
	t.mayFail = t.mayFail || err != nil
	return err
}

// exec is a statement of the handler's own. Through Joined, the handler may go on after a constraint has refused it.
func (t *turn) exec(ctx context.Context, sql string, args ...any) error {
	if !t.joined || t.sql != nil || t.inOwn || !strings.HasPrefix(sql, "INSERT") && !strings.HasPrefix(sql, "UPDATE") {
		return t.execBare(ctx, sql, args...)
	}
	lasting := context.WithoutCancel(ctx)
	if err := t.execBare(lasting, `SAVEPOINT alone`); err != nil {
		return err
	}
	err := t.execBare(ctx, sql, args...)
	if refused, is := errors.AsType[*pgconn.PgError](err); is && strings.HasPrefix(refused.Code, "23") {
		return errors.Join(err, t.execBare(lasting, `ROLLBACK TO alone`), t.execBare(lasting, `RELEASE alone`))
	}
	if err != nil {
		return err
	}
	return t.execBare(lasting, `RELEASE alone`)
}

func (t *turn) execBare(ctx context.Context, sql string, args ...any) (err error) {
	if t.sql != nil {
		_, err = t.sql.ExecContext(ctx, sql, args...)
	} else {
		_, err = t.pgx.Exec(ctx, sql, slices.Concat(t.mode, args)...)
	}
	return err
}

// value returns the only column of a query's only row.
func (t *turn) value(ctx context.Context, sql string, args ...any) (value string, err error) {
	if t.sql != nil {
		err = t.sql.QueryRowContext(ctx, sql, args...).Scan(&value)
	} else {
		err = t.pgx.QueryRow(ctx, sql, slices.Concat(t.mode, args)...).Scan(&value)
	}
	return value, err
}

func (t *turn) query(ctx context.Context, sql string) (interface{ Next() bool }, error) {
	if t.sql != nil {
		return t.sql.QueryContext(ctx, sql) //nolint:rowserrcheck // steps leave rows open on purpose
	}
	return t.pgx.Query(ctx, sql, t.mode...) //nolint:sqlclosecheck // as above
}

// savepoint is like pgx's: Rollback does nothing after it has ended.
type savepoint interface {
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

// inSavepoint runs inner in a new savepoint, and leaves ending it to the caller. The savepoint is nil if there is none.
func (t *turn) inSavepoint(ctx context.Context, inner func(context.Context) error) (savepoint, error) {
	if t.joined && !t.inOwn {
		return t.inOwnTransaction(ctx, inner)
	}
	if t.sql != nil {
		return t.inNamedSavepoint(ctx, inner)
	}
	sp, err := t.pgx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return sp, t.on(ctx, sp, inner)
}

// inOwnTransaction is that of a repository. Its rollback fails the message if the store has written beside it, as for an event.
func (t *turn) inOwnTransaction(ctx context.Context, inner func(context.Context) error) (savepoint, error) {
	t.inOwn = true
	defer func() { t.inOwn = false }()
	handle, inTrial := t.sql.(*sql.DB)
	if !inTrial {
		before := t.byStore
		defer func() { t.mayFail = t.mayFail || t.byStore > before }()
		return t.inSavepoint(ctx, inner)
	}
	tx, err := handle.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { t.sql = handle }()
	t.sql = tx
	return ownTransaction{tx}, inner(ctx)
}

type ownTransaction struct{ tx *sql.Tx }

func (o ownTransaction) Commit(context.Context) error { return o.tx.Commit() }

func (o ownTransaction) Rollback(context.Context) error {
	if err := o.tx.Rollback(); !errors.Is(err, sql.ErrTxDone) {
		return err
	}
	return nil
}

// on runs inner with its statements going to tx.
func (t *turn) on(ctx context.Context, tx pgx.Tx, inner func(context.Context) error) error {
	outer := t.pgx
	defer func() { t.pgx = outer }()
	t.pgx = tx
	return inner(ctx)
}

// inNamedSavepoint is inSavepoint by statements, as GORM does it.
func (t *turn) inNamedSavepoint(ctx context.Context, inner func(context.Context) error) (savepoint, error) {
	t.savepoints++
	sp := &namedSavepoint{t: t, name: fmt.Sprint("part", t.savepoints)}
	if err := t.exec(ctx, "SAVEPOINT "+sp.name); err != nil {
		return nil, err
	}
	return sp, inner(ctx)
}

type namedSavepoint struct {
	t     *turn
	name  string
	ended bool
}

func (s *namedSavepoint) Commit(ctx context.Context) error { return s.end(ctx, "RELEASE ") }

func (s *namedSavepoint) Rollback(ctx context.Context) error { return s.end(ctx, "ROLLBACK TO ") }

func (s *namedSavepoint) end(ctx context.Context, how string) error {
	if s.ended {
		return nil
	}
	err := s.t.exec(ctx, how+s.name)
	s.ended = err == nil
	return err
}
