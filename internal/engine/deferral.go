package engine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/engine/retrier"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// It may not be a message's turn although its claim is free: earlier ones of its key are deferred, or a later version of
// its entity was applied. The store answers both with the claim, in the same round trip. No answer is cached, since
// another process may have the same messages.

// DeferralConfig is the configuration of a [Deferral]; see consumer.DeferConfig. All fields but LogFailure are required.
type DeferralConfig struct {
	Topic              string
	After, PollEvery   time.Duration
	Limit, Concurrency int
	// HoldKey means that a dead letter holds up the later messages of its ordering key.
	HoldKey bool
	// KeylessInOrder is as in [Service].
	KeylessInOrder bool
	// Deliver hands a deferred message to the entrance again, and blocks until it has an answer.
	Deliver func(due store.Due) retrier.Answer
	// LogFailure gets the error of a run whose message is deferred.
	LogFailure func(message *Message, err error)
}

// Deferral keeps the failed messages of one subscription in the store, and has them delivered again when they are due.
type Deferral struct {
	of      *Core
	config  DeferralConfig
	retrier *retrier.Retrier
	brake   feedback.Brake
	delay   atomic.Int64 // the subscriber's own nack delay, once that is known
}

// NewDeferral returns the deferral of a subscription. The store must have the role [store.Deferring]. ctx is only for logging.
func (c *Core) NewDeferral(ctx context.Context, config DeferralConfig) *Deferral {
	config.KeylessInOrder = config.KeylessInOrder || c.service.KeylessInOrder
	d := &Deferral{of: c, config: config}
	d.retrier = retrier.New(retrier.Config{
		Store: c.roles, Of: store.Retrier{Consumer: c.identity, Topic: config.Topic},
		Concurrency: config.Concurrency, Limit: config.Limit, PollEvery: config.PollEvery,
		// A delivery that takes longer may meet its own redelivery, which finds the claim in flight.
		Lease: c.config.HandlerTimeout + DefaultBusyHold,
		Gate:  c.service.Gate, Brake: &d.brake, Interval: d.interval, Told: func(err error) { c.noteRetrier(ctx, err) },
		Deliver: func(due store.Due) retrier.Answer {
			if c.awaitsReplay(due) {
				d.brake.Wasted(feedback.Retry)
				return retrier.Answer{Delay: servicestate.RestorePause}
			}
			return config.Deliver(due)
		},
	})
	return d
}

// Run retries deferred messages until ctx ends, and then waits for those that are running.
func (d *Deferral) Run(ctx context.Context) { d.retrier.Run(ctx) }

// Brake returns that of the subscription.
func (d *Deferral) Brake() *feedback.Brake { return &d.brake }

// Attach lets the engine defer a message. due is the deferred message that it retries, or nil.
func (d *Deferral) Attach(to *Arrival, due *store.Due) {
	to.Deferral, to.Due, to.Brake = d, due, &d.brake
	if to.NackDelay > 0 {
		d.delay.Store(int64(to.NackDelay))
	}
}

// NackDelay is the delay after a first failure if the consumer has none of its own.
func (d *Deferral) NackDelay() time.Duration {
	return cmp.Or(time.Duration(d.delay.Load()), defaults.NackDelay)
}

// Patience is how long a running message may take to end after its subscription has stopped.
func (d *Deferral) Patience() time.Duration { return max(d.of.config.ShutdownGrace, 0) + settleTimeout }

// interval paces the brake.
func (d *Deferral) interval() time.Duration {
	return cmp.Or(max(d.of.config.NackDelay, 0), d.NackDelay())
}

// noteRetrier logs why deferred messages can't be retried. An outage is logged once, with that of the deliveries.
func (c *Core) noteRetrier(ctx context.Context, err error) {
	switch {
	case err == nil:
	case errors.Is(err, store.ErrUnavailable):
		c.noteStore(ctx, err)
	default:
		c.LogFault(ctx, slog.LevelError, "deferred messages can't be retried", "error", err)
	}
}

// KeepOrder is for a consumer that follows a deferring one in the same handler. The first consumer may have let the message
// through without asking for its turn, as it does with its own duplicates. For c the message may be new, so it is deferred
// behind the others of its key. Unless ended is true, c handles the message. wanted says whether c wants it.
func (c *Core) KeepOrder(ctx context.Context, arrival *Arrival, wanted func() bool) (_ Outcome, ended bool) {
	first := arrival.first.Swap(nil)
	switch {
	case first == nil:
		return Outcome{}, false
	case first.unwanted && (first.orderingKey() == "" || !wanted()):
		return Outcome{}, false
	case !first.unwanted && (first.lane == [16]byte{} && !first.invalid || first.verdict == dedup.Proceed):
		return Outcome{}, false
	}
	of := first.deferral.of
	if first.lane == ([16]byte{}) {
		first.lane = of.laneOf(first)
	}
	message := of.deferred(first)
	message.Stamp = first.stamp
	message.ID = digest("oncebox queued 1", string(message.ID[:])) // the message itself may still hold its key, and never reach c
	if first.unwanted {
		message.ClaimID = message.ID // with a claim, it counts against the limit
	}
	if err := of.putAside(ctx, first, message, 0); err != nil {
		return c.NackUnseen(ctx, arrival, err), true
	}
	return DeferredByOther(), true
}

// NackUnseen nacks a message that c does not look at. No attempt is counted, and no event is reported.
func (c *Core) NackUnseen(ctx context.Context, arrival *Arrival, err error) Outcome {
	delayRedelivery(ctx, arrival, pace{first: c.config.NackDelay})
	return nacked(fmt.Errorf("consumer %s: %w", c.config.Name, dedup.NotNow(err)))
}

// due returns the deferred message that the delivery retries, or nil.
func (d *delivery) due() *store.Due {
	if d.deferral == nil {
		return nil
	}
	return d.origin.Due
}

var errKeyChanged = errors.New("it is not the one with which the message was deferred: Key must depend only on UUID, metadata and payload; if Key was changed, redrive the letter")

// isInLane reports whether the delivery retries a message that is stored in the lane of its key.
func (d *delivery) isInLane() bool { return d.due() != nil && d.due().Lane == d.lane }

// hasNoLane reports whether a message is a redriven letter that had no lane. Those share one, which stands for no key.
func (c *Core) hasNoLane(message store.Deferred) bool {
	return message.Lane == store.DeadLetter{Consumer: c.identity, Topic: message.Topic}.AsDeferred().Lane
}

// wasUnread reports whether a deferred message was stored by a process that could not read it, and so may be in the wrong lane.
func (c *Core) wasUnread(d *delivery) bool {
	due := d.due()
	return due.ClaimID.IsZero() || due.ClaimID == due.ID || c.hasNoLane(due.Deferred) || due.ClaimID != d.claim.ID && c.isStandIn(d, due.ClaimID)
}

// askForTurn adds the questions about its turn to a message's claim.
func (c *Core) askForTurn(d *delivery) error {
	if err := d.id.versionErr; err != nil {
		return fmt.Errorf("version: %w", err)
	}
	if d.id.Entity != "" && !c.identity.Shadow {
		d.claim.Entity, d.claim.Version = digest("oncebox entity 1", c.config.Name, d.id.Entity), d.id.Version
	}
	switch due := d.due(); {
	case d.deferral == nil:
		return nil
	case due == nil:
		d.lane = c.laneOf(d)
		d.claim.Lane = d.lane
	case d.message.OrderingKey != nil && c.wasUnread(d):
		if d.lane = c.laneOf(d); !d.isInLane() {
			d.claim.Lane = d.lane
		}
	case due.ClaimID != d.claim.ID && !due.Redriven && !d.id.keyHasType() && !c.isStandIn(d, due.ClaimID, d.claim.ID):
		// A duplicate from the broker would run too. The key of a type changes only with a deployment, for those as well.
		return fmt.Errorf("key: %w", errKeyChanged)
	default: // it is the first of its lane
		d.lane = due.Lane
	}
	if d.id.OrderingKey == feedback.KeyUnavailable {
		d.lane = [16]byte{}
		return dedup.NotNow(feedback.ErrKeyUnavailable)
	}
	return nil
}

// orderingKey returns that of a message from a subscription that defers, or "".
func (d *delivery) orderingKey() string {
	switch {
	case d.id.hasOrderingKey:
	case d.message.OrderingKey != nil:
		d.id.OrderingKey = d.message.OrderingKey()
	default:
		d.id.OrderingKey = d.origin.Key
	}
	d.id.hasOrderingKey = true
	return d.id.OrderingKey
}

// laneOf returns the lane of a new message. One without an ordering key shares it only with its duplicates.
func (c *Core) laneOf(d *delivery) [16]byte {
	key := d.orderingKey()
	if key == "" {
		return digest("oncebox own lane 1", d.deferral.config.Topic, string(d.claim.ID[:]))
	}
	return c.laneOfKey(d.deferral.config.Topic, key)
}

func (c *Core) laneOfKey(topic, orderingKey string) [16]byte {
	return digest("oncebox lane 1", c.config.Name, topic, orderingKey)
}

// HasDeferred reports whether a transactional consumer has deferred messages with an ordering key. It asks as a message with that key
// would, and commits nothing. Of concurrent callers for one key, all but one get true.
func (c *Core) HasDeferred(ctx context.Context, topic, orderingKey string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	return c.tryClaim(ctx, dedup.Key{Scope: "oncebox asks for a turn", ID: orderingKey}, c.laneOfKey(topic, orderingKey))
}

// digest returns what is stored in place of some texts.
//
// Invariant: neither the function nor its callers' first parts ever change.
func digest(parts ...string) [16]byte {
	sum := sha256.Sum256([]byte(dedup.JoinParts(parts...)))
	return [16]byte(sum[:16])
}

// errNoTurns is the error for a wrapper that hides the answers.
var errNoTurns = dedup.NotNow(errors.New("the store's transactions lack the role store.Turns, which Defer and Version need: a wrapper must pass its method Turn on"))

// takeTurns applies the store's answers to the new deliveries. A stale one commits its claim like a duplicate would.
// One that is behind is busy.
func takeTurns(all []*delivery, tx store.Batch) error {
	for _, d := range all {
		if !d.isNew || d.verdict != dedup.Proceed || d.claim.Lane == ([16]byte{}) && d.claim.Entity == ([16]byte{}) {
			continue
		}
		turns, has := unitRole[store.Turns](tx)
		if !has {
			return errNoTurns
		}
		turn := turns.Turn(d.number)
		turn.Stale = turn.Stale && !turn.Behind // a deferred message may need the claim that it would commit
		d.takeTurn(turn)
	}
	return nil
}

// takeTurn sets the verdict of a delivery that would otherwise run.
func (d *delivery) takeTurn(turn store.Turn) {
	switch {
	case turn.Stale:
		d.verdict, d.turn = dedup.Replay, store.Turn{Stale: true}
	case turn.Behind:
		d.verdict, d.turn = dedup.Busy, turn
	}
}

// deferred returns a delivery's message as it is stored.
func (c *Core) deferred(d *delivery) store.Deferred {
	if due := d.due(); due != nil {
		message := due.Deferred
		if !d.isInLane() && d.lane != ([16]byte{}) { // it moves to the lane of its key
			message.Lane, message.ClaimID, message.Stamp = d.lane, d.claim.ID, time.Time{}
			message.ID = deferredID(message, d.claim.Fingerprint)
		}
		return message
	}
	return c.deferredAs(d, *d.origin.Raw)
}

// deferredAs is deferred for a message from the broker, which its subscriber has given as raw.
func (c *Core) deferredAs(d *delivery, raw feedback.Envelope) store.Deferred {
	message := store.Deferred{
		Lane: d.lane, Consumer: c.identity, ClaimID: d.claim.ID, Topic: d.deferral.config.Topic,
		MessageID: raw.ID, Metadata: raw.Metadata, Payload: raw.Payload, Broker: d.source,
	}
	if d.origin.Place != (feedback.Place{}) {
		message.Place = d.origin.Place[:]
	}
	message.ID = deferredID(message, d.claim.Fingerprint)
	if c.isForeignRedrive(d) { // it won't run, so it must not stand for this consumer's own copy
		message.ID = digest("oncebox foreign 1", string(message.ID[:]), d.message.Metadata[headers.Redrive])
	}
	message.Metadata = c.withKey(d, c.withFirstStamp(d, message.Metadata))
	c.explain(d, &message, nil)
	return message
}

// deferredID tells apart what would be different dead letters.
func deferredID(of store.Deferred, fingerprint dedup.Fingerprint) [16]byte {
	letter := store.DeadLetter{ClaimID: of.ClaimID, MessageID: of.MessageID, Metadata: of.Metadata, Payload: of.Payload}.ID()
	return digest("oncebox deferred 1", string(of.Lane[:]), string(letter[:]), string(fingerprint.Bytes()))
}

// putAside stores a message that has come from the broker.
func (c *Core) putAside(ctx context.Context, d *delivery, message store.Deferred, delay time.Duration) error {
	c.keepAge(d, &message)
	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	err := d.deferral.retrier.Defer(recording, message, delay)
	if errors.Is(err, retrier.ErrFull) {
		facts := append([]any{"limit", d.deferral.config.Limit}, c.roles.Next("stuck")...)
		c.LogFault(ctx, slog.LevelWarn, "too many messages are deferred: further ones stay with the broker, and may hold others up", facts...)
		return err
	}
	if c.noteStore(ctx, err); err == nil {
		d.origin.PutAside.Store(true)
	}
	return err
}

// keepAge lets a deferred message keep its timestamp around a restore. Without it, a new one would pass for a lost one while that is
// open, and a lost one for new afterwards.
func (c *Core) keepAge(d *delivery, message *store.Deferred) {
	if state := c.restores.Known(); message.Stamp.IsZero() && state.Concerns(c.cutoffs(state).Caused(d.times(context.Background()))) {
		message.Stamp = d.stamp
	}
}

// deferBehind ends a delivery that is behind deferred messages of its key. stamp is zero if its claim is known not to
// have been swept; from now on the sweeper keeps it.
func (c *Core) deferBehind(ctx context.Context, d *delivery, stamp time.Time) Outcome {
	message := c.deferred(d)
	message.Stamp = stamp
	switch err := c.putAside(ctx, d, message, 0); {
	case errors.Is(err, retrier.ErrFull):
		return c.retryLater(ctx, d, d.event(EventBusy), fmt.Errorf("%w: earlier messages of its key are deferred, and %w", ErrBusy, err))
	case err != nil:
		return c.retryAfterOutage(ctx, d, err)
	}
	return c.ack(ctx, d, ackDeferred, d.event(EventDeferred))
}

// deferFailed stores a message whose run has failed or whose claim is in flight, and reports whether it has. It never does for a
// shutdown or an outage, which all messages share.
func (c *Core) deferFailed(ctx context.Context, d *delivery, event Event, err error) bool {
	counted := event.Kind == EventFailed && event.Class.Counted() && event.Attempts > 0
	asked := event.Kind == EventUnavailable && dedup.DelayOf(err) > 0 && !errors.Is(err, store.ErrUnavailable) || isWaiting(err)
	busy := event.Kind == EventBusy && d.verdict == dedup.Busy && d.busy.hold == briefHold && !d.turn.Behind && ctx.Err() == nil
	if d.deferral == nil || d.isInLane() || d.due() == nil && d.origin.Raw == nil || d.lane == ([16]byte{}) || !counted && !asked && !busy {
		return false
	}
	if d.deferral.config.KeylessInOrder && d.due() == nil && d.lanes() == nil && d.orderingKey() == "" && !isWaiting(err) { // any later message would pass it
		return false
	}
	delay := c.paceOf(event, err).delay(d.deferral.NackDelay())
	if after := d.deferral.config.After; after > 0 && delay <= after && !isWaiting(err) {
		return false
	}
	message := c.deferred(d)
	if c.explain(d, &message, err); !d.ran { // nothing has shown that its claim was not swept
		message.Stamp = d.stamp
	}
	if c.putAside(ctx, d, message, delay) != nil {
		return false
	}
	if isWaiting(err) || busy {
		return true
	}
	if log := d.deferral.config.LogFailure; log != nil {
		log(d.message, fmt.Errorf("consumer %s: claim %s: %w", c.config.Name, d.claim.ID, quotingError{err, d.sources()}))
	} else {
		c.LogFault(ctx, slog.LevelInfo, "message has failed, and is deferred", "claim", d.claim.ID.String())
	}
	if counted && d.origin.Lanes == nil && d.deferral.brake.On() && !d.deferral.brake.IsFailing(d.id.Tenant) { // lanes obey it themselves; here a late ack slows the subscriber down
		deadline.Sleep(ctx, min(d.deferral.interval(), DefaultBusyHold))
	}
	return true
}

// letterOfRun returns the dead letter of a message whose own run has failed.
func (c *Core) letterOfRun(d *delivery) store.DeadLetter {
	letter := c.letterInLane(d)
	if d.deferral != nil && d.deferral.config.HoldKey && d.lane != ([16]byte{}) {
		if held := c.deferred(d); !c.hasNoLane(held) {
			letter.Holds = &held
		}
	}
	return letter
}

// letterInLane returns a delivery's dead letter, with the lane to which a redrive returns it. If a restore may have lost an earlier
// run, the letter has its origin too, since a redrive may come after the end of that restore.
func (c *Core) letterInLane(d *delivery) store.DeadLetter {
	letter := *d.letter
	letter.Metadata = c.withKey(d, letter.Metadata)
	state, isKeyed := c.restores.Known(), letter.MessageID != "" && !letter.ClaimID.IsZero() && d.verdict != dedup.KeyReused
	if at := c.cutoffs(state).Caused(d.times(context.Background())); isKeyed && state.Doubts(at) {
		letter.Metadata = restore.Dated(maps.Clone(letter.Metadata), at)
	}
	if d.lane != ([16]byte{}) && letter.MessageID != "" { // else its ID would depend on that
		letter.Metadata = maps.Clone(letter.Metadata)
		if letter.Metadata == nil {
			letter.Metadata = make(map[string]string, 1)
		}
		letter.Metadata[headers.Lane] = hex.EncodeToString(d.lane[:])
	}
	return letter
}
