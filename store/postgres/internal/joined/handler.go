package joined

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// Execer is a transaction as the statements of this package need it.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Handler is a [HandlerOn] database/sql.
type Handler = HandlerOn[*sql.Tx]

// HandlerOn is the transaction of one run of a handler. Its methods are safe for concurrent use.
type HandlerOn[T Execer] interface {
	// Use calls statements while nobody else of this handler has the transaction. Once that has returned, Use fails with late.
	Use(ctx context.Context, late error, statements func(T) error) error
	HasReturned() bool
	// Observed returns no watch except in observe mode. There, statements run on the pool unless joins is true.
	Observed() (watch *Watch, joins bool)
	// Savepoints are the same for all handlers of a batch.
	Savepoints() *Savepoints
}

// What can't be safe in a handler. Each forbids COMMIT too, since code that was written for a pool may ignore it.
var (
	errOutlives = fmt.Errorf("%w: a goroutine has outlived its handler; wait for it, or give it a context of its own", store.ErrTxClosed)
	errLeftOpen = errors.New("the handler has left a transaction of its own open; commit it or roll it back")
	errCrossed  = errors.New("the rollback of a repository's transaction would also undo what was written or published beside it; " +
		"write through that transaction, or after its end")
	errNested = errors.New("a savepoint can't be used while another transaction of the handler is open")
	errByCall = fmt.Errorf("the handler has called Commit or Rollback on its transaction: %w", store.ErrManagedTx)
	// ErrForeignTx is for a statement whose transaction is not that of its handler.
	ErrForeignTx = errors.New("a statement has the handler's context, but its transaction began without it, and would commit apart; " +
		"pass the context to BeginTx")
	errEarlyUnlock = errors.New("a text that takes and releases an advisory lock was refused, since the next holder would read the old rows; " +
		"use pg_advisory_xact_lock")
	errByText = fmt.Errorf("a statement that begins or ends a transaction was refused; use BeginTx: %w", store.ErrManagedTx)
)

// Savepoints are the transactions that a handler's code has begun, each of which is a savepoint in the claim's. The zero value is ready.
//
// On a pool these would be independent. Here the rollback of one undoes all that has followed its beginning.
//
// Invariant: the claim never commits after such a rollback has undone a write of anybody else.
type Savepoints struct {
	// Level is that of the claim's transaction.
	Level sql.IsolationLevel

	running atomic.Int32
	locks   atomic.Bool // a statement may have taken an advisory lock of the session
	cut     atomic.Bool // see Explain

	mu      sync.Mutex // guards the rest, and is held during statements
	stack   []*Savepoint
	made    int
	refused error
	// owner is the goroutine that has begun those of the stack.
	owner string
	// lockers has a goroutine for each advisory lock that it has taken and not released.
	lockers         []string
	freed, unlocked waiting

	locked bool // a statement has taken such a lock
	saved  bool // or has made a savepoint that is not in the stack
}

// Savepoint is a repository's transaction.
type Savepoint struct {
	name     string
	readOnly bool
	// crossed means that somebody else has written since it began.
	crossed bool
	// committed means that it is released as soon as those above it have ended.
	committed bool
	// atCommit are the statements that do what ON COMMIT asks of its temporary tables.
	atCommit []string
}

func use[T Execer](ctx context.Context, of HandlerOn[T], statements func(T, *Savepoints) error) error {
	all := of.Savepoints()
	all.running.Add(1)
	defer all.running.Add(-1)
	return of.Use(ctx, errOutlives, func(tx T) error {
		all.mu.Lock()
		defer all.mu.Unlock()
		defer all.wake()
		cut, err := all.cut.Load(), statements(tx, all)
		if cut {
			return all.Explain(err)
		}
		all.cut.Store(err != nil && ctx.Err() != nil)
		return err
	})
}

// Explain names the cause of an error that follows a statement whose context has ended. Both drivers then give up the connection.
func (s *Savepoints) Explain(err error) error {
	if err == nil || !s.cut.Load() || db.SQLState(err) != "" {
		return err
	}
	return fmt.Errorf("%w; an earlier statement was cut short by its context, which ends the handler's transaction", err)
}

// Refuser is [Refuse] for one handler. In observe mode it only tells the watch, and returns nil.
type Refuser func(ctx context.Context, why error) error

// RefuserOf returns the Refuser of a handler.
func RefuserOf[T Execer](handler HandlerOn[T]) Refuser {
	return func(ctx context.Context, why error) error {
		if watch, _ := handler.Observed(); watch != nil {
			watch.Tell(why)
			return nil
		}
		return Refuse(ctx, handler, why)
	}
}

// Refuse forbids COMMIT, and returns why.
func Refuse[T Execer](ctx context.Context, of HandlerOn[T], why error) error {
	return use(ctx, of, func(_ T, all *Savepoints) error { return all.refuse(why) })
}

// Run runs a statement of the transaction own, or of none. plain means that it is one of the handler's own transaction; see [Lend].
func Run[T Execer](ctx context.Context, of HandlerOn[T], own *Savepoint, plain bool, query string, statement func(T) error) error {
	does, again := sqltext.ReadLocking(query), false
	if does.Unseen {
		return Refuse(ctx, of, errEarlyUnlock)
	}
	err := inTurn(ctx, of, own, func(tx T, all *Savepoints) error {
		return all.run(ctx, tx, own, plain, query, func() (err error) {
			if !does.Takes && !does.Releases {
				return statement(tx)
			}
			again, err = all.runLocking(ctx, tx, does, func() error { return statement(tx) })
			return err
		})
	})
	if err == nil && again {
		return awaitLockers(ctx, of)
	}
	return err
}

// Begin begins a repository's transaction.
func Begin[T Execer](ctx context.Context, of HandlerOn[T], options *sql.TxOptions) (own *Savepoint, err error) {
	err = inTurn(ctx, of, nil, func(tx T, all *Savepoints) (err error) {
		own, err = all.begin(ctx, tx, options)
		return err
	})
	return own, err
}

// End commits a repository's transaction, or rolls it back. It must be called once.
func End[T Execer](of HandlerOn[T], own *Savepoint, commits bool) error {
	if of.HasReturned() { // which has forbidden its COMMIT
		return errOutlives
	}
	ctx := context.Background()
	return use(ctx, of, func(tx T, all *Savepoints) error {
		if commits {
			return all.commit(ctx, tx, own)
		}
		return all.rollBack(ctx, tx, own)
	})
}

func (s *Savepoints) refuse(why error) error {
	s.refused = cmp.Or(s.refused, why)
	return why
}

// refuseAfter is for work that has failed only because that of another transaction has. A rollback of that would hide it.
func (s *Savepoints) refuseAfter(err error) error {
	if db.SQLState(err) != db.InFailedTransaction || len(s.stack) == 0 {
		return err
	}
	return s.refuse(fmt.Errorf("a repository's transaction has failed, and must be rolled back before other statements: %w", err))
}

// Unfinished is for a handler that has just returned. It returns why its transaction must not commit, or nil.
func (s *Savepoints) Unfinished() error {
	if s.running.Load() > 0 {
		return errOutlives
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused == nil && len(s.stack) > 0 {
		return errLeftOpen
	}
	return s.refused
}

// Cross notes a write of the store's, such as an event.
func (s *Savepoints) Cross() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cross(nil)
}

func (s *Savepoints) cross(by *Savepoint) {
	for _, one := range s.stack {
		one.crossed = one.crossed || one != by
	}
}

// control runs a statement of this package. The end of ctx does not reach it, or the savepoints would be unknown.
func (s *Savepoints) control(ctx context.Context, tx Execer, statement string) (rows int64, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), db.DefaultEndTimeout)
	defer cancel()
	result, err := tx.ExecContext(ctx, statement)
	if err != nil {
		return 0, err
	}
	rows, _ = result.RowsAffected() // lib/pq has none for a savepoint
	return rows, nil
}

func (s *Savepoints) begin(ctx context.Context, tx Execer, options *sql.TxOptions) (*Savepoint, error) {
	if options.Isolation > max(s.Level, sql.LevelReadCommitted) {
		return nil, s.refuse(fmt.Errorf("a repository asks for the isolation level %v, which is stricter than that of the handler's transaction; "+
			"set the consumer's Isolation", options.Isolation))
	}
	s.made++
	own := &Savepoint{name: fmt.Sprint("oncebox_joined_", s.made), readOnly: options.ReadOnly}
	if _, err := s.control(ctx, tx, `SAVEPOINT `+own.name); err != nil {
		return nil, s.refuseAfter(err)
	}
	s.stack, s.owner = append(s.stack, own), Goroutine()
	return own, nil
}

// commit rolls back after a failed statement, as a pool does.
func (s *Savepoints) commit(ctx context.Context, tx Execer, own *Savepoint) error {
	for _, one := range own.atCommit {
		_, _ = s.control(ctx, tx, one) // after an error the release fails too
	}
	own.committed = true
	err := s.release(ctx, tx)
	if db.SQLState(err) == db.InFailedTransaction {
		return errors.Join(fmt.Errorf("commit: %w", err), s.rollBack(ctx, tx, own))
	}
	return err
}

// release ends the committed savepoints at the top. A lower one would take those above it along.
func (s *Savepoints) release(ctx context.Context, tx Execer) error {
	from := len(s.stack)
	for from > 0 && s.stack[from-1].committed {
		from--
	}
	if from == len(s.stack) {
		return nil
	}
	_, err := s.control(ctx, tx, `RELEASE `+s.stack[from].name)
	if err == nil {
		s.stack = s.stack[:from]
	}
	return err
}

// rollBack begins the savepoints above own again. They have written nothing, or own would be crossed.
func (s *Savepoints) rollBack(ctx context.Context, tx Execer, own *Savepoint) error {
	if own.readOnly && own.crossed && !own.committed { // it has nothing to undo, unless it has failed
		return s.commit(ctx, tx, own)
	}
	at := slices.Index(s.stack, own)
	statements := []string{`ROLLBACK TO ` + own.name, `RELEASE ` + own.name}
	for _, above := range s.stack[at+1:] {
		statements = append(statements, `SAVEPOINT `+above.name)
	}
	if _, err := s.control(ctx, tx, strings.Join(statements, "; ")); err != nil {
		return s.refuse(err)
	}
	if s.stack = slices.Delete(s.stack, at, at+1); own.crossed {
		return s.refuse(errCrossed)
	}
	return s.release(ctx, tx)
}

// ReadsOnly stands for the text of a statement that needs no savepoint.
const ReadsOnly = "SELECT"

func (s *Savepoints) run(ctx context.Context, tx Execer, own *Savepoint, plain bool, query string, statement func() error) error {
	said := sqltext.ReadGist(query)
	if said.Leaves && strings.Contains(strings.ToLower(query), "advisory_lock") { // a function of such a name may take one too
		s.locks.Store(true)
	}
	if s.saved = s.saved || said.Saves; own != nil && said.Leaves {
		own.atCommit = append(own.atCommit, sqltext.AtCommit(query)...)
	}
	beside := slices.ContainsFunc(s.stack, func(one *Savepoint) bool { return one != own && !one.committed })
	saves := said.Controls == "SAVEPOINT" || said.Controls == "RELEASE" || said.Controls == "ROLLBACK" || said.Several && said.Saves
	switch {
	case said.Ends != "", said.Controls == "BEGIN", said.Controls == "START":
		return s.refuse(errByText)
	case saves && beside:
		return s.refuse(errNested)
	case saves && own != nil && own.crossed && (said.Controls == "ROLLBACK" || said.Several):
		return s.refuse(errCrossed)
	case own != nil && own.readOnly && !saves && said.Controls == "":
		return s.runReadOnly(ctx, tx, beside, statement)
	case beside:
		if said.Leaves { // a rollback takes settings and locks back too
			s.cross(own)
		}
		return s.runBeside(ctx, tx, own, statement)
	case own != nil, plain, saves, said.Controls != "", sqltext.FirstWord(query) == ReadsOnly && !said.Several:
		return statement()
	}
	if _, err := s.control(ctx, tx, beginAlone); err != nil {
		return err
	}
	return s.endAlone(ctx, tx, statement())
}

// A write outside of a repository's transaction has a savepoint to itself. On a pool, code may go on after a constraint has refused it.
const (
	beginAlone = `SAVEPOINT oncebox_alone`
	keepAlone  = `RELEASE oncebox_alone`
	undoAlone  = `ROLLBACK TO oncebox_alone; ` + keepAlone
	// writers has a row for each level of the transaction that has written or locked a row.
	writers = `SELECT FROM pg_lock_status() WHERE locktype = 'transactionid' AND pid = pg_backend_pid()`
)

// isViolation reports whether a constraint has refused a write. Any other failure may pass, so it fails the attempt.
func isViolation(err error) bool { return strings.HasPrefix(db.SQLState(err), "23") }

// endAlone returns the error of the statement.
func (s *Savepoints) endAlone(ctx context.Context, tx Execer, failed error) error {
	ending := keepAlone
	if isViolation(failed) {
		ending = undoAlone
	} else if db.SQLState(failed) != "" {
		return failed
	}
	_, err := s.control(ctx, tx, ending) // after an error the transaction is aborted or lost
	return cmp.Or(failed, err)
}

// runReadOnly forbids writes for one statement, so that others can still write beside its transaction. The end of a subtransaction allows
// them again; see CommitSubTransaction in Postgres.
func (s *Savepoints) runReadOnly(ctx context.Context, tx Execer, beside bool, statement func() error) error {
	if _, err := s.control(ctx, tx, beginAlone+`; SET TRANSACTION READ ONLY`); err != nil {
		return err
	}
	failed := statement()
	if beside && db.SQLState(failed) != "" { // the rollback of another would hide it
		return s.refuse(failed)
	}
	return s.endAlone(ctx, tx, failed)
}

// runBeside is run while other transactions are open. It asks the server whether the statement has written, since any SELECT may.
func (s *Savepoints) runBeside(ctx context.Context, tx Execer, own *Savepoint, statement func() error) error {
	before, err := s.control(ctx, tx, beginAlone+`; `+writers)
	if err != nil {
		return s.refuseAfter(err)
	}
	failed := statement()
	if db.SQLState(failed) == "" {
		if after, err := s.control(ctx, tx, writers); err != nil || after != before || after == 0 {
			s.cross(own)
		}
	} else if own != nil || !isViolation(failed) { // the rollback of another would hide it
		return s.refuse(failed)
	}
	return s.endAlone(ctx, tx, failed)
}
