package engine

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// A transactional endpoint has the records of a leased consumer, and no lease:
//
//	take     BEGIN, and the key is held    → or the record that it has, or another request is running
//	handle   in that transaction           → its writes, its events and its answer
//	commit   all of them, with the record
//
// A refusal is rolled back, and takes the key again for its record alone. If a duplicate has taken it in between, the
// answer of that one counts.

// Endpoint runs requests in the transaction of their record. It is safe for concurrent use.
type Endpoint struct {
	*Leased
	answering     store.Answering
	waits         EndpointConfig
	storeDeadline *deadline.Shared
	// running has the *flight of each claim that this process is working on.
	running sync.Map
	sized   sync.Once // see warnOfNoLimit
}

// EndpointConfig is what an endpoint needs beyond the configuration of its records.
type EndpointConfig struct {
	// BusyHold is how long a request waits for another with its key, and StoreTimeout how long for the store.
	BusyHold, StoreTimeout time.Duration
	// Isolation is the level of its handler's transaction.
	Isolation sql.IsolationLevel
}

// NewEndpoint returns an endpoint with the records of l, which must not have been used. From then on, l reports itself as
// transactional, and its Lookup knows of running requests. If the store lacks the role [store.Answering], the error wraps
// [errors.ErrUnsupported].
func NewEndpoint(l *Leased, config EndpointConfig) (*Endpoint, error) {
	answering := l.roles.Answering
	if answering == nil {
		return nil, errNoAnswering
	}
	l.endpoint = &Endpoint{Leased: l, answering: answering, waits: config, storeDeadline: deadline.New(config.StoreTimeout, nil)}
	l.reports.settings.Path, l.reports.settings.Lease, l.reports.settings.Recovery = "transactional", 0, ""
	l.Core.config.Isolation = config.Isolation
	return l.endpoint, errors.Join(CheckHandlerTimeout(l.roles, l.config.HandlerTimeout), CheckIsolation(l.roles, config.Isolation))
}

// Request is a call of an [Endpoint]. With the zero Key, Run gets a transaction and nothing is recorded. Its Tracking is then nil unless
// the transaction holds no connection until it is used. After a conflict, Run is called again.
type Request struct {
	Input
	// BeforeCommit may be nil. Its error fails the commit; package consumertest uses that.
	BeforeCommit func() error
}

// ErrRolledBack means that a request's handler has answered, and its transaction is known not to have committed.
var ErrRolledBack = errors.New("the transaction of the request is rolled back")

var errNoAnswering = fmt.Errorf("store: can't commit an answer with a handler's writes (store.Answering): %w; "+
	"use Postgres or MongoDB, or a guard with a Recovery", errors.ErrUnsupported)

// exchange is a request on its way to an answer.
type exchange struct {
	*leasedDelivery
	beforeCommit func() error // may be nil
	// unseen counts the runs that may have lost a conflict, on a driver that does not show it.
	unseen int
	// refusal is the error of a run whose answer is final, and has yet to be recorded.
	refusal error
	// stands means that the handler's own answer is the result.
	stands bool
	// flight is its entry in running, or nil.
	flight *flight
}

func (x *exchange) hasKey() bool { return !x.keyless }

// Handle takes a request to its outcome. The context of Run has the transaction. The end of ctx ends the waiting, and not Run.
// An error of Run rolls back; if it is permanent, its answer is recorded all the same. The verdict is Proceed only if the
// answer of the last call of Run may be sent.
func (n *Endpoint) Handle(ctx context.Context, in Request) (Result, Outcome) {
	x := &exchange{leasedDelivery: n.newLeasedDelivery(in.Input), beforeCommit: in.BeforeCommit}
	if in.Key == (dedup.Key{}) {
		x.keyless, x.claim.ID, x.stamp = true, x.holder, time.Time{}
	}
	outcome := n.deliver(ctx, x.delivery, func(ctx context.Context, _ error) Outcome {
		returned := false
		defer func() {
			if n.wakeDuplicates(x); !returned { // panicking
				n.tell(ctx, x.delivery, x.event(EventFailed))
			}
		}()
		sent := n.roles.Fence.Turn()
		served := n.serve(ctx, x)
		if returned = true; x.stands && x.recorded && x.hasKey() {
			n.noteCommit(sent, x.delivery, 1)
		}
		return served
	})
	if x.verdict == dedup.Proceed && !x.stands {
		x.verdict = ""
	}
	return x.result(), outcome
}

// serve takes a request to its outcome.
func (n *Endpoint) serve(ctx context.Context, x *exchange) Outcome {
	n.report(ctx, x.delivery)
	n.readRestores(ctx)
	n.sized.Do(func() { n.warnOfNoLimit(ctx) })
	busy, retries := busyWait{hold: n.waits.BusyHold}, retries{left: n.config.StoreRetries}
	conflicts := conflicts{within: n.config.HandlerTimeout}
	for {
		held, err := n.attempt(ctx, x)
		n.followLevel(ctx, x.delivery, err)
		switch {
		case x.stands:
			return n.conclude(ctx, x, err)
		case errors.Is(err, errRefused):
		case errors.Is(err, store.ErrFlooded):
			return n.retryLater(ctx, x.delivery, x.event(EventFlooded), dedup.RetryAfter(err, time.Minute))
		case errors.Is(err, ErrForeignKey):
			return n.quarantine(ctx, x.delivery, dedup.ClassKeyReused, err)
		case !conflicts.haveLasted(err) && conflicts.again(ctx, err):
		case err != nil && !x.ran && n.isWorthAnotherTry(err) && retries.again(ctx):
		case err != nil:
			return n.giveUp(ctx, x, err)
		case x.verdict == dedup.Recover: // from the time when the endpoint was leased
			return n.quarantine(ctx, x.delivery, dedup.ClassIndeterminate, ErrUnresolved)
		case x.verdict != dedup.Busy:
			return n.endHeld(ctx, x.leasedDelivery, held)
		case !n.await(ctx, x, &busy):
			return n.retryLater(ctx, x.delivery, x.event(EventBusy), dedup.RetryAfter(ErrBusy, time.Second))
		}
	}
}

// warnOfNoLimit is for a pool as sql.Open makes it. Clients choose how many requests run at once.
func (n *Endpoint) warnOfNoLimit(ctx context.Context) {
	if n.roles.OnSQL != nil && n.roles.Limited != nil && n.roles.Limited.MaxUnits() == 0 {
		n.config.Logger.WarnContext(ctx, "the pool has no limit, so a burst of requests can take all connections of the database",
			"consumer", n.config.Name, "next", "call SetMaxOpenConns")
	}
}

// isWorthAnotherTry is true after a broken connection, and not once the time for the store is over.
func (n *Endpoint) isWorthAnotherTry(err error) bool {
	return n.classOf(err) == dedup.ClassInfrastructure && !errors.Is(err, context.DeadlineExceeded)
}

// conclude ends a request that gets its handler's answer. err is the handler's.
func (n *Endpoint) conclude(ctx context.Context, x *exchange, err error) Outcome {
	if err != nil {
		return n.unavailable(ctx, x.leasedDelivery, n.classOf(err), err)
	}
	return n.ack(ctx, x.delivery, ackCommitted, x.event(EventClaimed))
}

// giveUp ends a request that the store has failed, or could not commit.
func (n *Endpoint) giveUp(ctx context.Context, x *exchange, err error) Outcome {
	class := n.classOf(err)
	switch {
	case errors.Is(err, store.ErrConflict):
		class = dedup.ClassInfrastructure
	case class == dedup.ClassInfrastructure && !errors.Is(err, store.ErrUnavailable):
		err = fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	case x.ran && class == dedup.ClassTransient:
		err = fmt.Errorf("%w: %w", ErrRolledBack, err)
	}
	x.verdict = ""
	return n.unavailable(ctx, x.leasedDelivery, class, err)
}

// errRefused asks for the attempt that records a refusal.
var errRefused = errors.New("the request is refused, and rolled back")

// attempt takes a request through one transaction. If it does not get the key, the verdict says why.
func (n *Endpoint) attempt(ctx context.Context, x *exchange) (*store.HeldRecord, error) {
	unit, held, err := n.takeOrShare(n.enter(ctx, x.delivery, claiming), x)
	if n.leave(x.delivery, err); unit == nil {
		return held, err
	}
	ctx = context.WithoutCancel(ctx)
	defer func() { _ = unit.Rollback(ctx) }() // also after a panic
	failpoint.Hit(failpoint.Claimed)
	if x.refusal != nil {
		return nil, cmp.Or(n.commit(ctx, x, unit, n.classOf(x.refusal), x.refusal.Error()), x.refusal)
	}
	handling, end := context.WithCancel(n.handlerDeadline.Within(ctx))
	defer end()
	inside := unit.Context(n.withOrigin(handling, x.delivery))
	if forgotten, err := n.forgotten(inside, x.delivery); err != nil || forgotten && held == nil {
		x.verdict = dedup.Expired
		return new(store.HeldRecord), err
	}
	return nil, n.handleIn(ctx, inside, x, unit)
}

// take returns a unit that holds the key, with the record that it replaces, if any. Without a unit, it sets the verdict.
func (n *Endpoint) take(ctx context.Context, x *exchange) (unit store.RecordUnit, held *store.HeldRecord, err error) {
	ctx = n.storeDeadline.Within(ctx)
	defer func() { n.noteStore(ctx, err) }()
	if err := n.learnLevel(ctx, x.delivery); err != nil {
		return nil, nil, err
	}
	claim := n.recordClaim(x.leasedDelivery)
	if x.refusal != nil { // no handler runs
		claim.Isolation = sql.LevelDefault
	}
	x.verdict = dedup.Proceed
	unit, held, err = n.answering.BeginRecord(ctx, claim, nil)
	if x.isNew = held == nil; x.isNew {
		return unit, nil, err
	}
	if replaces, err := n.judge(ctx, x, held); !replaces {
		return nil, held, err
	}
	x.verdict, x.repeats = dedup.Busy, held.Reason == store.Repeated
	if unit, _, err = n.answering.BeginRecord(ctx, claim, &held.Record); unit != nil {
		x.verdict = dedup.Proceed
	}
	return unit, held, err
}

// judge sets the verdict of a request whose key is held, and reports whether it may run in place of that record.
func (n *Endpoint) judge(ctx context.Context, x *exchange, held *store.HeldRecord) (replaces bool, err error) {
	switch {
	case held.Scope == "": // it is in flight
		x.verdict = dedup.Busy
		return false, nil
	case n.foreign(x.leasedDelivery, held):
		return false, ErrForeignKey
	}
	x.verdict = n.decide(ctx, x.delivery, standingOf(held), held.Now)
	return x.verdict == dedup.Retry || x.verdict == dedup.Expired && n.config.Expired == dedup.NewGeneration, nil
}

// handleIn runs the handler with inside, and ends its unit.
func (n *Endpoint) handleIn(ctx, inside context.Context, x *exchange, unit store.RecordUnit) (outcome error) {
	if !x.hasKey() {
		x.tx, _ = unit.(store.Tracking)
	}
	panicked := x.tx != nil
	defer func() { // a transaction that can't begin has no connection to give, and pgx has no error for that
		if panicked {
			if fault := unit.Rollback(ctx); errors.Is(fault, store.ErrUnavailable) {
				_, outcome = recover(), fault
			}
		}
	}()
	handlerCtx, writes := n.openSettlement(inside)
	failure := n.work(handlerCtx, x.leasedDelivery)
	panicked = false
	late := errors.Is(deadline.Cause(inside), errHandlerTimeout)
	var fault error
	switch write := writes.close(); {
	case failure != nil:
		fault = unit.Rollback(ctx)
	case write != nil:
		if err := write(inside); err != nil {
			fault = cmp.Or(unit.Rollback(ctx), fmt.Errorf("settle: %s", err.Error())) // its class would pass for the store's
			break
		}
		fallthrough
	default:
		fault = n.commit(ctx, x, unit, "", "")
	}
	final := failure != nil && dedup.ClassOf(failure) == dedup.ClassPermanent
	unseen := errors.Is(fault, unavailable.ErrUnseen) // the answer is sent, and not stored: its cause may pass
	switch {
	case fault != nil && dedup.ClassOf(fault) == dedup.ClassPermanent && x.hasKey(): // a retry would repeat stray writes
		return x.park(fault)
	case failure == nil, errors.Is(fault, store.ErrConflict), (final || !x.hasKey()) && errors.Is(fault, store.ErrUnavailable):
		return fault
	case final && late: // it may have taken its timeout for the client's mistake
		return errHandlerTimeout
	case unseen && x.claim.Isolation > sql.LevelReadCommitted && x.unseen < unseenRuns:
		x.unseen++
		return store.ErrConflict
	case final && x.repeats: // it says nothing about the leased run before it
		return x.park(failure)
	case final && x.hasKey() && !unseen && !errors.Is(fault, unavailable.ErrRaised):
		x.refusal = failure
		return errRefused
	}
	if x.stands = true; fault != nil && !final {
		n.LogFault(ctx, slog.LevelWarn, "a request has failed in its transaction, and is rolled back", "cause", mask.Pattern(fault.Error()))
	} else if dedup.ClassOf(failure) == dedup.ClassTransient && !dedup.HadNoEffect(failure) {
		n.LogFault(ctx, slog.LevelWarn, "a request has failed, and is rolled back", "cause", mask.Pattern(failure.Error()))
	}
	return failure
}

// unseenRuns is how often a strict transaction runs again for what may be a conflict. A true refusal takes about a second then.
const unseenRuns = 15

// park has the next attempt record that the outcome is unknown.
func (x *exchange) park(why error) error {
	x.answer, x.refusal = store.Answer{}, &classedError{dedup.ClassIndeterminate, fmt.Errorf("%w: %w", ErrUnresolved, why)}
	return errRefused
}

// commit records the answer with all that the unit has written.
func (n *Endpoint) commit(ctx context.Context, x *exchange, unit store.RecordUnit, class dedup.Class, reason string) error {
	failpoint.Hit(failpoint.BeforeCommit)
	if x.beforeCommit != nil {
		if err := x.beforeCommit(); err != nil {
			return err
		}
	}
	err := unit.Settle(n.enter(ctx, x.delivery, committing), n.ending(ctx, x.leasedDelivery, class, reason))
	if n.leave(x.delivery, err); err != nil {
		return err
	}
	failpoint.Hit(failpoint.Committed)
	x.stands, x.recorded, x.created = class != dedup.ClassIndeterminate, x.hasKey(), x.isNew && x.hasKey()
	if watchful, ok := unit.(store.Watchful); ok {
		n.warnOfAside(ctx, watchful)
	}
	return nil
}

// whyUnknown is the error of a lookup that has found no record. A request that is running has none yet, and no known owner.
func (n *Endpoint) whyUnknown(ctx context.Context, e *leasedDelivery) error {
	if n.config.OwnerBound {
		return ErrUnknownKey
	}
	ctx = n.storeDeadline.Within(ctx)
	claim := n.recordClaim(e)
	claim.NewKeys, claim.Isolation, claim.Looks = 0, sql.LevelDefault, true
	unit, held, err := n.answering.BeginRecord(ctx, claim, nil)
	if unit != nil {
		_ = unit.Rollback(ctx) // it was only opened to look
	}
	if held != nil {
		return dedup.RetryAfter(ErrBusy, time.Second)
	}
	return cmp.Or(err, ErrUnknownKey)
}
