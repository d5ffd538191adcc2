//go:build ignore

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/store"
)

// delivery is one delivery of a message, or one call of Do. It is independent of Watermill.
type delivery struct {
	claim store.Claim
	// key is the key from which the claim was derived.
	key dedup.Key
	// kind is the type of its message, if that has one.
	kind kind
	// to is the router's handler that has received its message. Only a leased consumer sets it.
	to recipient
	// run calls the handler in the transaction that ctx carries, and the guards.
	run func(ctx context.Context) error
	// letter is the message as a dead letter; nil when there is none, as in Do.
	letter *store.DeadLetter
	// from is what the subscriber attached to the message, or nil.
	from *arrival
	// origin is from, or else the arrival of the message of which a middleware has made this one a copy.
	origin *arrival
	// stamp is when its broker stamped the message; zero when that is not known.
	stamp time.Time
	// source is what the message came from, such as "kafka"; empty when that is not known.
	source string

	// verdict is the result of the latest attempt to claim.
	verdict dedup.Verdict
	// isNew means that the claim was free.
	isNew bool
	// invalid means that its key, fingerprint or version can't be read, and unwanted that Config.Wants has declined it.
	invalid, unwanted bool
	// twin is an earlier delivery in the batch with the same claim; usually nil.
	twin *delivery
	// tracked is the transaction of its latest run, or nil if that can't tell whether it was used.
	tracked store.Tracking
	// number is the index of the claim in its transaction.
	number int

	// deferral is the subscription that may defer its message, or nil. lane is then the message's, once it has a claim.
	deferral *deferral
	lane     [16]byte
	// turn is why it does not run although its claim is free.
	turn store.Turn

	watching
	journal
}

func (c *core) newDelivery(run func(ctx context.Context) error) *delivery {
	return &delivery{claim: c.blankClaim(), run: run, journal: journal{began: time.Now()}}
}

// blankClaim returns what all claims of the consumer have in common.
func (c *core) blankClaim() store.Claim {
	return store.Claim{
		Consumer: c.identity, Wait: c.config.Wait,
		// The handler's own deadline comes first; this frees the key if it ignores that.
		IdleTimeout: c.config.HandlerTimeout + c.config.HandlerTimeout/4,
	}
}

// withinCall cuts the time for which a key is held from now, so that it is free when a function is killed at its deadline.
func (d *delivery) withinCall(held time.Duration) time.Duration {
	if d.origin == nil || d.origin.KilledAt.IsZero() {
		return held
	}
	return min(held, max(time.Until(d.origin.KilledAt), time.Second))
}

// lanes returns the state of the lanes that have delivered the message, or nil.
func (d *delivery) lanes() *flow.Lanes {
	if d.origin == nil {
		return nil
	}
	return d.origin.Lanes
}

// batch holds the deliveries that share a transaction, in order. Usually there is one.
type batch struct {
	all []*delivery
	// handleAll handles all new deliveries in one call; nil when each has its own run.
	handleAll func(ctx context.Context, tx store.Batch, all []*delivery) error
	// ending is closed when no further handler is to begin; nil: never.
	ending <-chan struct{}
	// suspect is the delivery that stopped the batch; nil when unknown.
	suspect *delivery
}

// handle takes one delivery to its outcome, and so to the last step: nil acks it, an error nacks it. It repeats the
// attempt while the database fails, other transactions are faster or the claim is in flight, each for a limited time.
func (c *Consumer) handle(ctx context.Context, d *delivery) (outcome error) {
	c.report(ctx, d)
	busy := busyWait{hold: c.config.BusyHold}
	retries := retries{left: c.config.StoreRetries}
	conflicts := conflicts{within: c.config.HandlerTimeout}
	attempting := false
	defer c.unmark(ctx, d)
	defer c.countPanic(ctx, d, &attempting, &outcome)
	for {
		if c.wouldBlockOthers(ctx, d) {
			return c.ackOrNack(ctx, d, dedup.ClassInfrastructure, store.ErrUnavailable)
		}
		if err := c.pause.wait(ctx); err != nil {
			return c.interrupted(ctx, d, err)
		}
		attempting = true
		observed, err := c.wasObserved(ctx, d)
		if !observed && err == nil {
			_, err = c.attempt(ctx, &batch{all: []*delivery{d}})
		}
		attempting = false
		switch {
		case errors.Is(err, errUnmarked):
			if ended, outcome := c.watchForDeath(ctx, d, &busy); ended {
				return outcome
			}
		case err != nil:
			class := c.classOf(err)
			if class == dedup.ClassInfrastructure && conflicts.haveLasted(err) { // like a wait for a lock that times out
				class, err = dedup.ClassTransient, fmt.Errorf("conflicts have lasted %v: %w", conflicts.within, err)
			}
			if worthRetrying(class, err) && (conflicts.again(ctx, err) || retries.again(ctx)) {
				continue
			}
			return c.ackOrNack(ctx, d, class, err)
		case d.verdict == dedup.Proceed:
			c.sharing.size.worked(1)
			c.tell(ctx, d, d.event(EventClaimed))
			return nil
		case d.turn.Behind:
			return c.deferBehind(ctx, d, time.Time{})
		case d.verdict != dedup.Busy:
			c.sharing.size.worked(1)
			return c.ackHeld(ctx, d)
		case !c.awaitClaim(ctx, d, &busy):
			return c.nack(ctx, d, d.event(EventBusy), ErrBusy)
		}
	}
}

// attempt takes a batch through one transaction:
//
//	take     BEGIN and all claims, in one trip     → which are new, and which are held
//	handle   the new ones, in their order          → their effects, in the transaction
//	commit   COMMIT, with all that was sent
//
// It returns the number of leading deliveries that have taken effect, now or earlier. The verdict of the
// next one explains the stop. On error nothing is committed.
func (c *Consumer) attempt(ctx context.Context, b *batch) (done int, err error) {
	tx, err := c.take(ctx, b.all)
	if tx == nil || err != nil {
		return b.through(), err
	}
	failpoint.Hit(failpoint.Claimed)
	if err := c.holdBack(ctx, b.all, tx); err != nil {
		_ = tx.Rollback(ctx)
		return 0, err
	}
	if done = b.through(); done == 0 {
		return 0, tx.Rollback(ctx)
	}
	if done, err = c.limitSharing(ctx, b, done, tx); err != nil {
		_ = tx.Rollback(ctx)
		return 0, err
	}
	if done, err = c.handleNew(ctx, b, done, tx); err != nil {
		return 0, err
	}
	failpoint.Hit(failpoint.BeforeCommit)
	if err := c.commit(ctx, b.all, done, tx); err != nil {
		return 0, err
	}
	failpoint.Hit(failpoint.Committed)
	c.warnOfStrayWrites(ctx, tx)
	return done, nil
}

// holdBack keeps new deliveries from running if they may have run before, if it is not their turn, or if they must be
// marked first.
func (c *Consumer) holdBack(ctx context.Context, all []*delivery, tx store.Batch) error {
	if err := c.preventRerun(ctx, all, tx); err != nil {
		return err
	}
	if err := takeTurns(all, tx); err != nil {
		return err
	}
	if behind, _ := split(all); len(behind) > 0 {
		return errBehind
	}
	if slices.ContainsFunc(all, needsMark) {
		return errUnmarked
	}
	return nil
}

// through returns the number of leading deliveries whose verdict is Proceed or Replay.
func (b *batch) through() int {
	for i, d := range b.all {
		if d.verdict != dedup.Proceed && d.verdict != dedup.Replay {
			return i
		}
	}
	return len(b.all)
}

// take opens a transaction and takes all claims in it. Each delivery gets its verdict. Without any claim
// there is no transaction.
func (c *Consumer) take(ctx context.Context, all []*delivery) (tx store.Batch, err error) {
	asking := ctx
	for _, d := range all {
		d.verdict, d.isNew, d.turn = "", false, store.Turn{}
		d.claim.IdleTimeout = d.withinCall(d.claim.IdleTimeout)
		asking = c.enter(ctx, d, claiming)
	}
	held := []*store.Held{nil}
	if tx = c.claimedAhead(all); tx == nil {
		err = c.ask(asking, func(ctx context.Context) (err error) {
			tx, held, err = c.begin(ctx, all)
			return c.explainUnsupported(ctx, err, adviseLeased)
		})
	}
	for _, d := range all {
		c.leave(d, err)
	}
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		switch found := held[d.number]; {
		case d.twin != nil: // it completes only if its twin does
			d.verdict = c.decide(ctx, d, dedup.Record{Status: dedup.Completed, Fingerprint: d.twin.claim.Fingerprint}, time.Time{})
		case found == nil:
			d.verdict, d.isNew = dedup.Proceed, true
		default:
			d.verdict = c.decide(ctx, d, found.Record, found.Now)
		}
		if !d.isNew {
			c.overruleVerdict(ctx, d)
		}
	}
	return tx, nil
}

// begin opens the transaction. Every store supports a single claim; several need store.Batches.
func (c *Consumer) begin(ctx context.Context, all []*delivery) (store.Batch, []*store.Held, error) {
	if len(all) == 1 {
		d := all[0]
		unit, held, err := c.store.Begin(ctx, d.claim)
		if unit == nil {
			return nil, []*store.Held{held}, err
		}
		return batchOfOne{unit, c, d}, []*store.Held{held}, err
	}
	if c.roles.batches == nil {
		return nil, nil, errNoBatches
	}
	claims := make([]store.Claim, 0, len(all))
	for _, d := range all {
		if d.twin != nil {
			d.number = d.twin.number
			continue
		}
		d.number = len(claims)
		claims = append(claims, d.claim)
	}
	return c.roles.batches.BeginBatch(ctx, claims)
}

// batchOfOne is a unit of work with one claim.
type batchOfOne struct {
	store.Unit
	by *Consumer
	of *delivery
}

func (b batchOfOne) Context(parent context.Context, _ int) context.Context {
	return b.Unit.Context(parent)
}
func (b batchOfOne) Done(claim int) (last bool, err error) {
	if checked, is := b.Unit.(store.Finishing); is {
		return checked.Done(claim)
	}
	return false, nil // its Commit finds out
}
func (b batchOfOne) Drop(int) {}
func (b batchOfOne) Commit(ctx context.Context) error {
	return b.by.commitAndClaimAhead(ctx, b.of, b.Unit)
}

// handleNew runs the handlers of the new deliveries in b.all[:through] and returns how many deliveries are
// done. It rolls back if a handler fails or panics.
func (c *Consumer) handleNew(ctx context.Context, b *batch, through int, tx store.Batch) (done int, err error) {
	returned := false
	defer func() {
		if !returned { // panicking
			_ = tx.Rollback(ctx)
			if b.handleAll == nil {
				b.suspect = b.all[done]
			}
		}
	}()
	if b.handleAll != nil {
		err = c.handleAtOnce(ctx, b, b.all[:through], tx)
		returned = true
		return through, err
	}
	began := time.Now()
	handling, end := c.contextFor(ctx, b)
	defer func() { end(nil) }()
	since := began
	for last := false; done < through && !last; done++ {
		d := b.all[done]
		if d.verdict != dedup.Proceed { // a duplicate among new ones
			continue
		}
		if done > 0 && (time.Since(began) > LongestBatch || bell.Closed(b.ending) || ctx.Err() != nil) {
			break
		}
		if done > 0 && time.Since(since) > c.config.HandlerTimeout/16 { // give each handler nearly its full timeout
			end(nil)
			handling, end = c.contextFor(ctx, b)
			since = time.Now()
		}
		handlerCtx, over := handling, context.CancelFunc(func() {})
		if len(b.all) > 1 {
			handlerCtx, over = context.WithCancel(handling) // it ends with its handler, and not with the batch
		}
		err = c.within(ctx, handlerCtx, d, tx, d.run)
		if err == nil {
			if last, err = tx.Done(d.number); err != nil {
				_ = tx.Rollback(ctx)
			}
		}
		if over(); err != nil {
			b.suspect = d
			break
		}
		if done+1 < through {
			last = c.endsBatch(ctx, tx, last)
		}
	}
	returned = true
	return done, err
}

// contextFor returns the context for the handlers of b. A message's own deadline ends it at once.
func (c *Consumer) contextFor(ctx context.Context, b *batch) (context.Context, context.CancelCauseFunc) {
	if d := b.all[0]; d.letter == nil && d.from == nil { // a call of Do
		return c.handlerContext(ctx)
	}
	return c.outlive(ctx, 0)
}

// within runs a delivery's handler in the transaction, which it rolls back when that fails.
func (c *Consumer) within(ctx, handlerCtx context.Context, d *delivery, tx store.Batch, run func(ctx context.Context) error) error {
	if one, is := tx.(batchOfOne); is {
		d.tracked, _ = one.Unit.(store.Tracking)
	} else { // others have used it, and a message that fails is retried alone
		d.tracked = nil
	}
	err := run(c.enter(tx.Context(d.withOrigin(handlerCtx), d.number), d, running))
	c.leave(d, err)
	if err == nil {
		c.handlersWorked(ctx)
		return nil
	}
	err = c.advise(handlerCtx, err) // while the transaction has its connection
	own := faultIn(ctx, tx, err)
	undone := tx.Rollback(ctx)
	return c.blame(handlerCtx, d, err, cmp.Or(own, undone))
}

// faultIn asks an open transaction whether its handler has caused err there, although err looks like an outage. If so,
// the result wraps [store.ErrAborted]; if another transaction has, [store.ErrConflict]. It is nil if the store can't tell.
func faultIn(ctx context.Context, tx store.Batch, err error) error {
	if finder, is := unitRole[store.Blaming](tx); is {
		return finder.Fault(ctx, err)
	}
	return nil
}

// commit commits all[:done] and drops the claims of the rest.
func (c *Consumer) commit(ctx context.Context, all []*delivery, done int, tx store.Batch) error {
	for _, d := range all[done:] {
		if d.isNew {
			tx.Drop(d.number)
		}
	}
	asking := ctx
	for _, d := range all[:done] {
		asking = c.enter(ctx, d, committing)
	}
	err := tx.Commit(asking)
	for _, d := range all[:done] {
		c.leave(d, err)
		d.created = err == nil && d.isNew
	}
	return err
}

// Errors that [Consumer.Do] returns when the claim already exists. A message is dead-lettered instead.
var (
	// ErrKeyReused means that the key is held by an intent with another fingerprint. It is [dedup.ErrKeyReused].
	ErrKeyReused = dedup.ErrKeyReused
	// ErrFailedBefore means that the intent failed permanently earlier.
	ErrFailedBefore = errors.New("intent has already failed permanently")
	// ErrExpired means that the claim is past its retention, or may have been swept.
	ErrExpired = errors.New("claim is past its retention: it is unknown whether this is new")
)

// ackHeld ends a delivery whose claim is held and not in flight, as a duplicate or a dead letter.
func (c *Consumer) ackHeld(ctx context.Context, d *delivery) error {
	switch d.verdict {
	case dedup.Replay:
		c.tell(ctx, d, d.replayed())
		return nil
	case dedup.KeyReused:
		return c.quarantine(ctx, d, dedup.ClassKeyReused, d.reused())
	case dedup.FailedBefore:
		return c.quarantine(ctx, d, dedup.ClassPermanent, ErrFailedBefore)
	case dedup.Expired:
		return c.quarantine(ctx, d, dedup.ClassExpired, ErrExpired)
	}
	// A claim whose lease ran out belongs to a leased consumer of the same name.
	return c.nack(ctx, d, d.event(EventBusy), fmt.Errorf("%w: verdict %s", ErrBusy, d.verdict))
}
