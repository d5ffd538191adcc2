package engine

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/lenient"
	"github.com/oncebox/oncebox/internal/mask"
	"github.com/oncebox/oncebox/internal/parked"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// Leased runs handlers whose effect is outside the database. No transaction is open while a handler runs: a lease keeps other
// deliveries out, and a recovery path deals with unknown outcomes. It is safe for concurrent use.
type Leased struct {
	*Core
	store  LeasedStore
	config LeasedConfig

	lenient             lenient.Fact
	warnedOfCredentials atomic.Bool
	owed                owed
	endpoint            *Endpoint // nil unless it keeps the records of a transactional endpoint
}

// NewLeased returns an engine on st. config must be valid, with its defaults filled in.
func NewLeased(st LeasedStore, config LeasedConfig) *Leased {
	l := &Leased{store: st, config: config, Core: newCore(st, config.Config)}
	l.ownerBound, l.leased = config.OwnerBound, true
	l.reports.lease(config, st)
	l.warnOfMissingRoles()
	return l
}

// Handle takes a message or a call to its outcome. For a message, a nil error means ack, and any other means nack.
func (l *Leased) Handle(ctx context.Context, in Input) (Result, error) {
	e := l.newLeasedDelivery(in)
	if advice := l.lacksTransactionFor(in); advice != "" {
		return Result{}, l.RefuseOrBury(ctx, in.Message, dedup.ClassInfrastructure, l.refuseUncounted(ctx, advice))
	}
	err := l.admit(ctx, e.delivery, in, func(ctx context.Context, invalid error) error {
		if invalid != nil {
			return l.observe(ctx, e, &classedError{dedup.ClassInvalidKey, invalid})
		}
		return l.handle(ctx, e)
	})
	return e.result(), err
}

// leasedDelivery is one delivery to a leased consumer, with what it has learned from the stored record.
type leasedDelivery struct {
	*delivery
	request
	foundRecord
	restoreDoubt

	// answer is the handler's answer, from this run or an earlier one. recorded is true if this delivery
	// stored it for duplicates.
	answer   store.Answer
	recorded bool
	// finding is the reconciler's, if one was called.
	finding Finding

	// worker is the one that lanes have given the delivery, or nil. crowded means that they have no room for its call.
	worker  feedback.Worker
	crowded bool
}

// request is what a delivery asks of its record.
type request struct {
	// holder identifies the delivery in the record.
	holder [16]byte
	// relied means that the caller acts on the outcome, so no policy may open a new generation.
	relied bool
	// forestalls means that nothing is to be run, nor any recovery path followed.
	forestalls bool
}

// foundRecord is what a delivery has learned by trying to take its record.
type foundRecord struct {
	// repeats means that an operator lets the handler run although an earlier run may have had an effect.
	repeats bool
	// superseded means that the message is stale, and that an earlier run may have had an effect.
	superseded bool
	// unbooked is the record's reason, if that says that an earlier run has succeeded.
	unbooked string
	// tried is the verdict that led to the latest attempt to take the record over.
	tried dedup.Verdict
	// unanswered means that the latest claim has failed, and may have taken a lease all the same.
	unanswered bool
}

func (l *Leased) newLeasedDelivery(in Input) *leasedDelivery {
	e := &leasedDelivery{delivery: l.newDelivery(in)}
	_, _ = rand.Read(e.holder[:]) // never fails
	return e
}

func (e *leasedDelivery) result() Result {
	return Result{Verdict: e.verdict, Answer: e.answer, Recorded: e.recorded}
}

// owned is a lease that this process holds.
type owned struct {
	lease  store.RecordLease
	since  time.Time // just before the lease was requested
	of     *delivery // the delivery that took it
	holder [16]byte  // that of its claim
}

// handle takes a delivery to its outcome: nil acks a message, an error nacks it.
func (l *Leased) handle(ctx context.Context, e *leasedDelivery) error {
	l.report(ctx, e.delivery)
	if l.identity.Shadow {
		return l.observe(ctx, e, nil)
	}
	busy := busyWait{hold: l.config.BusyHold}
	retries := retries{left: l.config.StoreRetries}
	if e.origin != nil && e.origin.Place != (feedback.Place{}) { // see rereads
		copy(e.holder[:], e.origin.Place[:])
	} else if e.isCall() {
		copy(e.holder[:], callHolder)
	}
	if e.to.Tag != (Tag{}) {
		*tagIn(&e.holder) = e.to.Tag
	}
	defer l.oweUnanswered(e)
	defer e.unlockSuspect()
	e.lendWorker()
	defer e.endCall(false)
	for {
		if left := l.pause.left(); (l.sharesWorkers(e.delivery) || e.isCall()) && left > 0 {
			return l.unavailable(ctx, e, dedup.ClassInfrastructure, dedup.RetryAfter(store.ErrUnavailable, left))
		}
		if err := l.pause.wait(ctx); err != nil {
			return l.interrupted(ctx, e.delivery, err)
		}
		o, held, err := l.claim(l.enter(ctx, e.delivery, claiming), e)
		l.leave(e.delivery, err)
		switch {
		case errors.Is(err, store.ErrFlooded):
			return l.nack(ctx, e.delivery, e.event(EventFlooded), dedup.RetryAfter(err, time.Minute))
		case errors.Is(err, ErrForeignKey):
			return l.quarantine(ctx, e.delivery, dedup.ClassKeyReused, err)
		case err != nil:
			class := l.classOf(err)
			if class == dedup.ClassInfrastructure && retries.again(ctx) {
				continue
			}
			return l.unavailable(ctx, e, class, err)
		case o != nil && ctx.Err() != nil:
			return l.giveBack(ctx, e, o)
		case o != nil && e.mayCall(ctx):
			failpoint.Hit(failpoint.LeaseTaken)
			return l.own(ctx, e, o)
		case e.crowded:
			return l.releaseAndNack(ctx, e, o)
		case e.turn.Behind:
			return l.deferBehind(ctx, e)
		case e.turn.Stale:
			l.tell(ctx, e.delivery, e.replayed())
			return nil
		case e.verdict != dedup.Busy:
			return l.ackHeld(ctx, e, held)
		case !l.awaitClaim(ctx, e.delivery, &busy):
			return l.nack(ctx, e.delivery, e.event(EventBusy), l.busyError(e, held))
		}
	}
}

// claim takes the record, or takes it over if permitted. If it gets no lease, held is the existing record
// and e.verdict the decision on it.
func (l *Leased) claim(ctx context.Context, e *leasedDelivery) (o *owned, held *store.HeldRecord, err error) {
	if err := l.findBare(ctx, e); err != nil {
		return nil, nil, err
	}
	if held, err := l.observedRecord(ctx, e); held != nil || err != nil {
		return nil, held, err
	}
	claim := l.recordClaim(e)
	claim.Saga, claim.AsksCutoffs = store.SagaOf(ctx), l.hasCutoff(e.delivery)
	o = &owned{since: time.Now(), of: e.delivery, holder: e.holder}
	err = l.askStore(ctx, func(ctx context.Context) (err error) {
		if err := l.releaseOwed(ctx, claim.ID); err != nil {
			return err
		}
		o.lease, held, err = l.store.Take(ctx, claim)
		e.unanswered = err != nil && !errors.Is(err, store.ErrFlooded)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	e.verdict, e.turn = dedup.Proceed, store.Turn{}
	if held == nil {
		e.created = o.lease.LockVersion == 1
		if o.lease.LockVersion > 1 { // it was taken over before, and the answer to that was lost
			e.verdict = e.tried
		}
		return o, nil, nil
	}
	if held.Record.Status == "" { // there is none
		e.takeTurn(held.Turn)
		return nil, held, nil
	}
	if l.foreign(e, held) {
		return nil, held, ErrForeignKey
	}
	if e.relied {
		held.Record.ExpiresAt = time.Time{}
	}
	e.verdict = l.decide(ctx, e.delivery, standingOf(held), held.Now)
	l.doubtNamesake(e, held)
	claim.Holder, o.holder = e.holder, e.holder
	e.repeats = e.verdict == dedup.Retry && held.Reason == store.Repeated
	if e.unbooked = ""; parked.IsUnbooked(held.Reason) {
		e.unbooked = held.Reason
	}
	if e.superseded, err = l.isSuperseded(ctx, e, held); err != nil {
		return nil, nil, err
	}
	take, err := l.howToTake(ctx, e, held)
	if take == nil || err != nil || !l.mayTakeNow(ctx, e, held) || !e.mayCall(ctx) {
		return nil, held, err
	}
	e.tried, e.before, o.since = e.verdict, held, time.Now()
	err = l.askStore(ctx, func(ctx context.Context) (err error) {
		o.lease, err = take(ctx, claim, held.Record.LockVersion)
		return err
	})
	switch {
	case errors.Is(err, dedup.ErrLeaseLost), errors.Is(err, dedup.ErrLeaseLive):
		e.verdict = dedup.Busy // another was faster
		return nil, held, nil
	case err != nil:
		e.unanswered = true
		return nil, nil, err
	}
	return o, held, nil
}

// isSuperseded reports whether a later version was applied while an effect of this one may exist.
func (l *Leased) isSuperseded(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (bool, error) {
	switch {
	case !held.Turn.Stale, e.claim.Entity == [16]byte{}, e.forestalls:
		return false, nil
	case e.verdict == dedup.Recover, e.repeats:
		return true, nil
	case e.verdict == dedup.Retry && held.Record.Status == dedup.Processing:
		return l.mayHaveCalled(ctx, e, held)
	}
	return false, nil
}

// mayTakeNow reports whether it is the turn of a delivery that may take a record over. If not, it sets the verdict.
func (l *Leased) mayTakeNow(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) bool {
	turn := held.Turn
	turn.Stale = turn.Stale && e.verdict != dedup.Recover && !e.repeats && !e.superseded // an unknown outcome must be found out
	if e.takeTurn(turn); turn != (store.Turn{}) {
		return false
	}
	if e.verdict == dedup.Recover && l.awaitsSuspectLock(ctx, e, held) {
		e.verdict = dedup.Busy
		return false
	}
	return true
}

// deferBehind ends a delivery that is behind deferred messages of its key.
func (l *Leased) deferBehind(ctx context.Context, e *leasedDelivery) error {
	if forgotten, err := l.forgotten(ctx, e.delivery); forgotten || err != nil {
		return l.Core.deferBehind(ctx, e.delivery, e.stamp)
	}
	return l.Core.deferBehind(ctx, e.delivery, time.Time{})
}

// recordClaim builds the store's claim for e.
func (l *Leased) recordClaim(e *leasedDelivery) store.RecordClaim {
	claim := store.RecordClaim{Claim: e.claim, Key: e.key, Holder: e.holder, WithholdKey: l.config.WithholdKeys, Lease: e.withinCall(l.config.Lease)}
	claim.IdleTimeout = e.withinCall(claim.IdleTimeout)
	claim.At = time.Time{} // it orders claims of the transactional path
	switch {
	case e.key.Scope == dedup.Global:
	case l.config.NewKeys == 0 && e.isCall() && !e.relied:
		claim.NewKeys = DefaultNewKeys
	default:
		claim.NewKeys = max(l.config.NewKeys, 0)
	}
	return claim
}

// claimGrace is ample time for an in-flight claim to finish.
const claimGrace = time.Second

// askStore calls claim, which may outlive ctx by claimGrace, as when a client disconnects. A record that is
// taken without this process learning of it looks as if its handler had run.
func (l *Leased) askStore(ctx context.Context, claim func(ctx context.Context) error) error {
	asking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		deadline.Sleep(asking, claimGrace)
		cancel()
	})()
	return l.ask(asking, claim)
}

// foreign reports whether the key belongs to a scope other than the caller's.
func (l *Leased) foreign(e *leasedDelivery, held *store.HeldRecord) bool {
	if !l.config.OwnerBound {
		return false
	}
	scope, _ := l.recordClaim(e).KeptKey()
	return subtle.ConstantTimeCompare([]byte(scope), []byte(held.Scope))|subtle.ConstantTimeCompare([]byte(erasedScope(e.key)), []byte(held.Scope)) == 0
}

// erasedScope is the scope of a key's record after an erasure, which withholds it.
func erasedScope(key dedup.Key) string {
	scope, _ := store.RecordClaim{Key: key, WithholdKey: true}.KeptKey()
	return scope
}

// taking takes over a held record if its lock version still equals seen.
type taking func(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error)

// howToTake returns the function that takes over a held record, or nil if that is not permitted.
func (l *Leased) howToTake(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (taking, error) {
	switch {
	case e.repeats && e.forestalls:
		return nil, nil
	case e.verdict == dedup.Retry && isHandedOver(held):
		return l.store.Renew, nil
	case e.verdict == dedup.Retry && e.heldByOther && !l.identity.Shadow:
		return l.howToTakeOver(ctx, e, held)
	case e.verdict == dedup.Retry:
		return l.store.Reclaim, nil
	case l.identity.Shadow, e.forestalls:
		return nil, nil
	case e.verdict == dedup.Recover:
		return l.store.Reclaim, nil
	case e.rereads(held):
		return nil, nil
	case e.verdict == dedup.Expired && l.config.Expired == dedup.NewGeneration:
		return l.store.Renew, nil
	case e.relied || e.verdict != dedup.FailedBefore || !l.config.RetryFailure:
		return nil, nil
	case held.Record.Failure == dedup.ClassIndeterminate || forestalled(held):
		return nil, nil
	}
	// New keys would repeat any effect that the failed run had.
	if called, err := l.mayHaveCalled(ctx, e, held); called || err != nil {
		return nil, err
	}
	return l.store.Renew, nil
}

// mayHaveCalled reports whether a provider call of the record's generation may have had an effect.
func (l *Leased) mayHaveCalled(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) (bool, error) {
	made, err := l.store.Calls(ctx, e.claim.ID)
	return mayHaveEffect(made, held.Record.Generation), err
}

// giveBack ends a delivery whose context ended before its handler began.
func (l *Leased) giveBack(ctx context.Context, e *leasedDelivery, o *owned) error {
	released := l.release(ctx, o, store.Release{Repeatable: e.verdict != dedup.Recover && !e.repeats, Reason: "interrupted before the handler began"})
	return l.interrupted(ctx, e.delivery, errors.Join(ctx.Err(), released))
}

// own continues a delivery once this process holds the lease.
func (l *Leased) own(ctx context.Context, e *leasedDelivery, o *owned) error {
	ended := false
	defer func() {
		if !ended { // panicking: the outcome is unknown
			_ = l.release(ctx, o, store.Release{Counted: true, Reason: "panic"})
			l.tell(ctx, e.delivery, e.event(EventFailed))
		}
	}()
	var err error
	if e.verdict == dedup.Recover {
		l.tell(ctx, e.delivery, e.event(EventReclaimed))
		err = l.follow(ctx, e, o)
	} else if e.superseded {
		err = l.park(ctx, e, o)
	} else if e.repeats {
		err = l.run(ctx, e, o, false)
	} else if forgotten, failed := l.mayHaveRun(ctx, e, o); forgotten || failed != nil {
		err = l.remember(ctx, e, o, failed)
	} else {
		err = l.run(ctx, e, o, true)
	}
	ended = true
	return err
}

// run runs the handler under the lease and settles the record. fresh says that no earlier run
// of this generation can have had an effect.
func (l *Leased) run(ctx context.Context, e *leasedDelivery, o *owned, fresh bool) error {
	ctx, e.verdict = e.withOrigin(ctx), dedup.Proceed
	if fresh {
		e.unbooked = ""
	}
	if err := l.freshen(ctx, o); err != nil {
		return l.settleFailure(ctx, e, o, dedup.NoEffect(err), evidenceOf(ctx, fresh))
	}
	keyed, err := l.withLastingKey(ctx, e)
	if err != nil {
		return l.settleFailure(ctx, e, o, dedup.NoEffect(err), evidenceOf(ctx, fresh))
	}
	handlerCtx, cancel := l.handlerContext(keyed)
	defer cancel(nil)
	writes := settlement{of: l.Core}
	handlerCtx = context.WithValue(handlerCtx, settlementKey{}, &writes)
	handlerCtx = provider.WithIntent(handlerCtx, provider.Intent{
		Consumer: l.config.Name, Key: e.key, Generation: o.lease.Generation, Fresh: fresh, Ledger: calls{l, l.store, o.lease},
		Namespace: o.lease.Namespace,
	})
	l.whileBeating(handlerCtx, o, cancel, func() { err = l.work(handlerCtx, e) })
	write := writes.close()
	if e.isCall() { // blame does this for a message
		err = unavailable.Mark(err)
	}
	failpoint.Hit(failpoint.BeforeSettle)
	if err != nil {
		return l.settleFailure(ctx, e, o, l.blame(handlerCtx, e.delivery, l.advise(handlerCtx, writes.explain(err)), nil), evidenceOf(handlerCtx, fresh))
	}
	e.endCall(true)
	return l.settleSuccess(ctx, e, o, "", write)
}

// work runs the handler, whose answer it leaves in the delivery.
func (l *Leased) work(ctx context.Context, e *leasedDelivery) error {
	var err error
	e.answer, err = e.run(l.enter(ctx, e.delivery, running), nil)
	l.leave(e.delivery, err)
	if err == nil {
		l.handlersWorked(ctx)
	}
	return err
}

// settleSuccess records the success and runs write in the same transaction.
func (l *Leased) settleSuccess(ctx context.Context, e *leasedDelivery, o *owned, reason string, write func(ctx context.Context) error) error {
	switch err := l.settle(ctx, o, l.ending(ctx, e, "", reason), write); {
	case errors.Is(err, store.ErrStale):
		e.superseded = true
		return l.park(ctx, e, o)
	case err != nil:
		return l.settleFailure(ctx, e, o, &effectDone{err}, evidence{unsettled: true})
	}
	failpoint.Hit(failpoint.Settled)
	e.recorded = true
	event := e.event(EventClaimed)
	if e.verdict == dedup.Replay {
		event.Kind = EventReconciled
	}
	l.tell(ctx, e.delivery, event)
	return nil
}

// effectDone wraps a settlement error. The handler has succeeded, so the error implies nothing about the effect.
type effectDone struct{ err error }

func (e *effectDone) Error() string {
	if errors.Is(e.err, dedup.ErrLeaseLost) { // its new owner may have booked it
		return "settle: " + e.err.Error()
	}
	return parked.Unbooked + e.err.Error()
}

func (e *effectDone) Unwrap() error { return e.err }

// unresolvedError is an [ErrUnresolved] of which more is known.
type unresolvedError string

func (e unresolvedError) Error() string { return string(e) }
func (unresolvedError) Unwrap() error   { return ErrUnresolved }

// unresolved returns the error for a parked record with this reason.
func unresolved(reason string) error {
	if parked.IsUnbooked(reason) || parked.IsSuperseded(reason) || parked.IsRestored(reason) {
		return unresolvedError(reason)
	}
	return ErrUnresolved
}

// stillUnbooked keeps a later failure from hiding that an earlier run has succeeded.
func (e *leasedDelivery) stillUnbooked(err error) error {
	if e.unbooked == "" || parked.IsUnbooked(err.Error()) {
		return err
	}
	return fmt.Errorf("%sits retry has failed: %w", parked.Unbooked, err)
}

// settleFailure ends a run that has failed.
func (l *Leased) settleFailure(ctx context.Context, e *leasedDelivery, o *owned, err error, seen evidence) error {
	event := e.event(EventFailed)
	event.Class = l.unlessSelfCancelled(ctx, e.delivery, l.classOf(err))
	if errors.Is(err, provider.ErrWindowOver) {
		e.fault = FaultWindowOver
	}
	if errors.Is(err, dedup.ErrLeaseLost) {
		event.Kind, event.Class = EventLeaseLost, ""
		return l.nack(ctx, e.delivery, event, err)
	}
	err = e.stillUnbooked(err)
	if event.Class.Counted() || event.Class == dedup.ClassPermanent {
		event.Attempts = o.lease.Attempts + 1
	}
	class := event.Class
	if !e.isCall() {
		class = class.After(event.Attempts, l.config.MaxAttempts)
	}
	harmless := dedup.HadNoEffect(err) && seen.fresh && !seen.unsettled
	said := class == dedup.ClassPermanent && (harmless || !errors.Is(err, ErrAckedEarly)) || class == dedup.ClassExhausted && harmless
	inVain := errors.Is(err, provider.ErrWindowOver) || errors.Is(err, provider.ErrFinalError) // no retry can succeed
	inVain = inVain || cantSettle(err) && !harmless && !said
	switch {
	case inVain && l.config.Recovery.Path == dedup.SafeToRepeat:
		return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
	case class.Final() && said && e.unbooked == "" && l.knowsAll(ctx, o, seen):
		return l.bury(ctx, e, o, event, class, err, nil)
	case class.Final():
		return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
	case class == dedup.ClassInfrastructure:
		event.Kind = EventUnavailable
	}
	released := l.release(ctx, o, store.Release{Repeatable: harmless, Counted: event.Class.Counted(), Reason: err.Error() + e.cleared})
	return l.nack(ctx, e.delivery, event, errors.Join(err, released))
}

// bury records the intent as FAILED, dead-letters the message and runs write, in one transaction. Without a
// message it returns err.
func (l *Leased) bury(ctx context.Context, e *leasedDelivery, o *owned, event Event, class dedup.Class, err error, write func(ctx context.Context) error) error {
	event.Class = class
	ending := l.ending(ctx, e, class, err.Error())
	if !e.isCall() {
		letter := l.letterOfRun(e.delivery)
		letter.Class, letter.Reason, letter.Attempts = class, err.Error(), event.Attempts
		if errors.Is(err, ErrExpired) || e.superseded || e.restored != "" { // it has not run
			letter.Holds = nil
		}
		ending.Letter = &letter
	}
	if settleErr := l.settle(ctx, o, ending, write); settleErr != nil {
		event.Kind = EventUnavailable
		_ = l.release(ctx, o, store.Release{Counted: true, Reason: err.Error()}) // else the lease runs out
		return l.nack(ctx, e.delivery, event, errors.Join(err, settleErr))
	}
	failpoint.Hit(failpoint.Settled)
	if e.isCall() {
		e.failed = new(event)
		l.tell(ctx, e.delivery, event)
		e.recorded = class != dedup.ClassIndeterminate
		if !e.recorded && !errors.Is(err, ErrUnresolved) {
			err = fmt.Errorf("%w: %w", ErrUnresolved, err)
		}
		return err
	}
	event.Kind = EventDead
	l.logDeadLetter(ctx, e.delivery, event)
	if cause, ok := strings.CutPrefix(err.Error(), parked.Unbooked); ok {
		facts := append([]any{"claim", e.claim.ID.String(), "cause", mask.Pattern(cause)}, l.roles.next("dead", "causes")...)
		l.LogFault(ctx, slog.LevelError, "payment or other call went through, and is not booked", facts...)
	}
	l.tell(ctx, e.delivery, event)
	return nil
}

// ackHeld ends a delivery whose intent has ended before.
func (l *Leased) ackHeld(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) error {
	if err := l.applyVersion(ctx, e, held); err != nil {
		return l.unavailable(ctx, e, l.classOf(err), err)
	}
	err := l.replay(ctx, e, held)
	switch {
	case err == nil, !e.isCall() && e.verdict == dedup.FailedBefore && forestalled(held):
		l.tell(ctx, e.delivery, e.event(EventDuplicate))
		return nil
	case errors.Is(err, ErrUnresolved) && l.config.Recovery.Path == dedup.Abandon && !e.isCall():
		l.tell(ctx, e.delivery, e.event(EventAbandoned))
		return nil
	case errors.Is(err, ErrUnresolved):
		return l.quarantine(ctx, e.delivery, dedup.ClassIndeterminate, err)
	case errors.Is(err, ErrKeyReused):
		return l.quarantine(ctx, e.delivery, dedup.ClassKeyReused, err)
	case errors.Is(err, ErrExpired):
		return l.quarantine(ctx, e.delivery, dedup.ClassExpired, err)
	}
	return l.quarantine(ctx, e.delivery, dedup.ClassPermanent, err)
}

// replay loads the stored answer and returns the caller's error for a held record.
func (l *Leased) replay(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) error {
	switch e.verdict {
	case dedup.KeyReused:
		return l.reused(e.delivery)
	case dedup.Expired:
		return ErrExpired
	}
	answer, err := l.config.Answers.read(held.Answer, e.claim.ID)
	if err != nil {
		l.LogFault(ctx, slog.LevelWarn, err.Error(), "claim", e.claim.ID.String())
	}
	e.answer = answer
	switch {
	case e.verdict == dedup.Replay:
		return nil
	case held.Record.Failure == dedup.ClassIndeterminate:
		return unresolved(held.Reason)
	}
	return ErrFailedBefore
}

// busyError returns ErrBusy. For direct callers it adds the remaining lease time, at least a second.
func (l *Leased) busyError(e *leasedDelivery, held *store.HeldRecord) error {
	if !e.isCall() {
		return ErrBusy
	}
	return dedup.RetryAfter(ErrBusy, max(time.Second, held.Record.LockedUntil.Sub(held.Now)))
}

// unavailable ends a delivery after a store error.
func (l *Leased) unavailable(ctx context.Context, e *leasedDelivery, class dedup.Class, err error) error {
	event := e.event(EventUnavailable)
	event.Class = class
	if class != dedup.ClassInfrastructure {
		event.Kind = EventFailed
	}
	return l.nack(ctx, e.delivery, event, err)
}
