package mongodb

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

const (
	// commitTimeout outlasts an election.
	commitTimeout = 30 * time.Second
	// abortTimeout is short, since the pulse ends what an abort has not reached.
	abortTimeout = 2 * time.Second
)

// transactionOptions read each shard as it is when the transaction first reaches it. The concern "snapshot" would read all
// at the time that the mongos has last heard of, and so miss what another process has just committed through another one.
var transactionOptions = options.Transaction().
	SetReadPreference(readpref.Primary()).SetReadConcern(readconcern.Majority()).SetWriteConcern(writeconcern.Majority())

// work is a transaction: of the store's own, or with a member for each handler that uses it.
type work struct {
	s       *Store
	session *mongo.Session
	// lent is the session as handlers get it. Ending the transaction through it sends nothing; see start.
	lent *mongo.Session
	// before is a cluster time from before it began.
	before  bson.Timestamp
	began   time.Time
	members []*member
	// outer is the handler that has started it outside its own transaction, or nil.
	outer *member
	// names tell what each member runs for, and early are the ordering keys that were locked for them; see lockEarly.
	names []dedup.ClaimID
	early map[id]bool
	// scope is where its messages are stored.
	scope string
	// idle is how long handlers may leave it unused, and usedAt when one last used it, in Unix nanoseconds.
	idle   time.Duration
	usedAt atomic.Int64
	over   atomic.Bool
	// unsent counts the times that handlers have been asked for the session, less the commands that a Guard has seen.
	unsent atomic.Int64
	// unsure means that a server may be out of reach, so that an abort would prove nothing.
	unsure bool
	// movesLanes means that later reads of this process must see it.
	movesLanes bool
	// canceled are the delayed messages that it has deleted.
	canceled map[bson.ObjectID]bool

	mu        sync.Mutex // guards the rest, and the members' ids, keys and further claims
	sent      []pending
	doomed    error // why it can't commit
	seen      mishaps
	sagaIsDue bool
}

// start begins a transaction, which reaches the server with its first operation.
func (s *Store) start() (*work, error) {
	session, err := s.takeSession()
	if err != nil {
		return nil, err
	}
	// A handler can get the session from its context. If it committed, the claims of its batch would stand without their
	// effects. A session remembers that its last transaction was empty, and then sends no commit or abort: handlers get a
	// copy in that state. vetDriver checks that the driver still works so.
	err = errors.Join(session.StartTransaction(transactionOptions), session.CommitTransaction(context.Background()))
	lent := *session
	if err = errors.Join(err, session.StartTransaction(transactionOptions)); err != nil {
		session.EndSession(context.Background())
		return nil, err
	}
	return &work{s: s, session: session, lent: &lent, before: s.latest.get(), began: time.Now()}, nil
}

// open is start for a transaction that other processes end if this one dies. idle is 0 for no limit.
func (s *Store) open(ctx context.Context, idle time.Duration) (*work, error) {
	w, err := s.start()
	if err != nil {
		return nil, err
	}
	w.idle, w.outer = idle, s.outerOf(ctx)
	w.usedAt.Store(time.Now().UnixNano())
	if err := s.watch(ctx, w); err != nil {
		w.discard(ctx, nil)
		return nil, err
	}
	return w, nil
}

// in returns the context for the store's own operations in the transaction.
func (w *work) in(ctx context.Context) context.Context {
	return mongo.NewSessionContext(context.WithValue(ctx, memberKey{}, nil), w.session)
}

// try runs one transaction of the store's own.
func (s *Store) try(ctx context.Context, run func(ctx context.Context, w *work) error) error {
	w, err := s.enter(ctx, 0, run)
	if err != nil {
		return err
	}
	return w.Commit(ctx)
}

// enter opens a transaction and runs its first operations. After an error nothing is open.
func (s *Store) enter(ctx context.Context, idle time.Duration, first func(ctx context.Context, w *work) error) (*work, error) {
	w, err := s.open(ctx, idle)
	if err != nil {
		return nil, err
	}
	if err := first(w.in(ctx), w); err != nil {
		w.discard(ctx, err)
		return nil, err
	}
	return w, nil
}

// transact is do with a transaction, which runs again while others are faster.
func (s *Store) transact(ctx context.Context, doing string, run func(ctx context.Context, w *work) error) error {
	if err := s.ready(ctx); err != nil {
		return failed(doing, err)
	}
	return failed(doing, s.inTurn(ctx, func() error { return s.try(ctx, run) }))
}

// inTurn repeats run after conflicts, since MongoDB never waits for a transaction. It ends with ctx, and when any rival
// would have outlived its lifetime.
func (s *Store) inTurn(ctx context.Context, run func() error) error {
	end := time.Now().Add(2 * s.config.TransactionLifetime)
	var pauses conflict.Pauses
	for {
		err := run()
		if !isConflict(err) || time.Now().After(end) {
			return err
		}
		if !pauses.Wait(ctx) {
			return fmt.Errorf("%w: %w", store.ErrConflict, ctx.Err())
		}
	}
}

// exceptLocked calls run in a transaction for all items, or for ever smaller parts of them, and leaves out each that another
// transaction holds. It returns the results of those that have committed, also with an error.
func exceptLocked[T, R any](ctx context.Context, s *Store, items []T, run func(ctx context.Context, w *work, some []T) ([]R, error)) (results []R, err error) {
	if len(items) == 0 {
		return nil, nil
	}
	err = s.try(ctx, func(ctx context.Context, w *work) (err error) {
		results, err = run(ctx, w, items)
		return err
	})
	switch {
	case err == nil:
		return results, nil
	case !isConflict(err):
		return nil, err
	case len(items) == 1:
		return nil, nil
	}
	if results, err = exceptLocked(ctx, s, items[:len(items)/2], run); err != nil {
		return results, err
	}
	rest, err := exceptLocked(ctx, s, items[len(items)/2:], run)
	return append(results, rest...), err
}

// doom keeps the transaction from committing, even if its handler ignores the error. It returns err.
func (w *work) doom(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.doomed == nil {
		w.doomed = err
	}
	return err
}

// isIntact reports whether no handler has ended the transaction. One that has then started another has made its copy of the
// session equal to the original again.
func (w *work) isIntact() bool {
	return w.lent.TransactionRunning() && (w.lent == w.session || *w.lent != *w.session)
}

// obstacle returns why the transaction can't commit, as far as that is known without the server.
func (w *work) obstacle() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.doomed == nil && !w.isIntact() {
		w.doomed = errEnded
	}
	return w.doomed
}

// explain says whose fault an error in the transaction is. It returns nil if the error does not tell.
func (w *work) explain(err error) error {
	switch {
	case isConflict(err):
		return store.ErrConflict
	case isDown(err) && w.mishaps().cut:
		return w.loss()
	case isDown(err):
		return store.ErrUnavailable
	case !hasCode(err, codeNoSuchTransaction) && !wasAbortedHere(err):
		return nil
	case len(w.members) > 0 && !w.unsure:
		return w.vanished(err)
	}
	return store.ErrUnavailable
}

// blamed names an error of the store's own operation in a handler's transaction, which the handler may have aborted before.
func (w *work) blamed(doing string, err error) error {
	if fault := w.explain(err); fault != nil && !errors.Is(err, fault) && !isDenied(err) {
		err = fmt.Errorf("%w: %w", fault, err)
	}
	return failed(doing, err)
}

// Fault tells a consumer who has caused the error of its handler; nil if that is not known.
func (w *work) Fault(_ context.Context, err error) error {
	// After a conflict, the store's own operations only find that the transaction is gone.
	if obstacle := w.obstacle(); obstacle != nil && (!hasCode(obstacle, codeNoSuchTransaction) || !hasCode(err, codeWriteConflict)) {
		return obstacle
	}
	fault := w.explain(err)
	if fault == nil && !isOver(err) { // the handler may have flattened the error
		fault = w.outage(w.mishaps())
	}
	w.unsure = w.unsure || isDown(err)
	return fault
}

// Commit stores the messages and commits; see [store.Unit].
func (w *work) Commit(ctx context.Context) error { return w.commitAfter(ctx, w.finishClaims) }

// commitAfter is Commit with the store's last writes.
func (w *work) commitAfter(ctx context.Context, last func(ctx context.Context) error) error {
	if w.over.Load() {
		return store.ErrTxClosed
	}
	w.closeMembers()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	ctx = w.in(ctx)
	err := w.obstacle()
	if err == nil {
		err = w.hidden()
	}
	if err == nil {
		err = w.blamed("commit", last(ctx))
	}
	if err == nil {
		err = w.blamed("commit", w.storeMessages(ctx))
	}
	if err != nil {
		w.discard(ctx, err)
		return err
	}
	err = w.commit(ctx)
	w.end(ctx, err == nil || !w.unsure)
	if err == nil {
		w.committed()
	}
	return err
}

// commit asks again while the outcome is unknown, which is safe. It never runs a handler again.
func (w *work) commit(ctx context.Context) error {
	sent := 0
	for ctx = context.WithValue(ctx, commitsKey{}, &sent); ; {
		err := w.session.CommitTransaction(ctx)
		w.unsure = w.unsure || sent > 1 // the driver has lost an answer, and asked again
		switch {
		case err == nil:
			return nil
		case hasLabel(err, labelTransient) && !hasLabel(err, labelUnknown) && !mongo.IsNetworkError(err), hasCode(err, codesTooLarge...):
			err = w.blamed("commit", err)
			w.unsure = errors.Is(err, store.ErrUnavailable)
			return err
		case !w.unsure && isRefusal(err): // as after a new collection in a transaction of two shards
			w.unsure = true
			return aborted("the server has refused to commit: %w", err)
		}
		if w.unsure = true; !hasLabel(err, labelUnknown) && !isDown(err) || !deadline.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Errorf("commit: %w: %w", store.ErrUnknownOutcome, err)
		}
	}
}

func (w *work) committed() {
	if len(w.sent) > 0 {
		w.s.appended.Ring()
	}
	if w.sagaIsDue {
		w.s.sagasDue.Ring()
	}
	for _, one := range w.members {
		w.s.doubtful.Forget(one.ids.Claim)
		w.s.losses.Forget(one.ids.Claim)
	}
	w.s.contests.forget(w.names)
	w.countUse()
}

// Rollback undoes the transaction; see [store.Unit].
func (w *work) Rollback(ctx context.Context) error {
	if !w.over.Load() {
		w.discard(ctx, nil)
	}
	return nil
}

// discard aborts the transaction. cause is the error of its last operation, or nil.
func (w *work) discard(ctx context.Context, cause error) {
	w.closeMembers()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	switch {
	case hasCode(cause, codeWriteConflict, codeDuplicateKey): // the server has aborted it
		w.end(ctx, true)
	case !w.isIntact(), w.unsure, isDown(cause), w.mishaps().cut:
		w.end(ctx, false)
	default:
		// The driver's own abort hides its error, and waits for a majority.
		abort := bson.D{{Key: "abortTransaction", Value: 1}, {Key: "writeConcern", Value: m{"w": 1}}}
		err := w.s.sibling("admin").RunCommand(w.in(ctx), abort).Err()
		w.end(ctx, !isDown(err) && !isOver(err))
	}
}

// end gives the session back. Unless the transaction is known to be over, the servers are told to end it: one whose mongos
// has died would hold its documents for the rest of its lifetime.
func (w *work) end(ctx context.Context, known bool) {
	w.over.Store(true)
	w.s.contests.release(w)
	w.s.latest.raise(w.session)
	if w.movesLanes {
		w.s.floor.raise(w.session)
	}
	_ = w.lent.AbortTransaction(ctx) // it only tells the driver
	ended := known || w.s.finish(ctx, w.session) == nil
	if w.s.unwatch(w, ended); ended {
		w.s.endSession(ctx, w.session)
	}
}

// sibling returns another database of the cluster, with the store's settings.
func (s *Store) sibling(name string) *mongo.Database {
	return s.db.Client().Database(name, options.Database().SetReadPreference(readpref.Primary()).
		SetReadConcern(readconcern.Majority()).SetRegistry(registry()).SetBSONOptions(new(options.BSONOptions)))
}
