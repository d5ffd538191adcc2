//go:build ignore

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
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// It may not be a message's turn although its claim is free: earlier ones of its key are deferred, or a later version of
// its entity was applied. The store answers both with the claim, in the same round trip. No answer is cached, since
// another process may have the same messages.

// errOtherDeferral keeps a deferred message from being acked by a consumer that has not deferred it.
var errOtherDeferral = errors.New("its subscriber defers for another consumer, whose messages this one would take: call Defer of the consumer that the handler has")

// errHoldsForOne refuses a second consumer in a handler: a message that holds its key can't be retried for that one.
var errHoldsForOne = errors.New("the consumer before it in this handler defers with HoldKey, and this one would lose the messages that hold a key: " +
	adviseTwo + ", or use ContinueKey")

// leaveToDeferral reports whether c must leave a message to another consumer of its handler, which defers. outcome is then
// its result. c can't come first: the other may be inside it, and c would commit its claim although the message has not
// run. If it comes after, it gets a deferred message with its retry, and has had a redriven one.
func (c *core) leaveToDeferral(ctx context.Context, msg *message.Message) (left bool, outcome error) {
	switch said := arrivalOfCopy(ctx, msg); {
	case said == nil || said.deferral == nil:
	case c.identity.Shadow: // it refuses nothing, but would run again with the retry
		return said.putAside.Load(), nil
	case said.deferral.of == c:
		said.reached.Store(true)
	case !said.reached.Load():
		return true, c.nackUncounted(ctx, said, errOtherDeferral)
	case !isOutermost(ctx):
	case said.due != nil && said.due.Redriven:
		return true, nil
	case said.deferral.config.OnDead == HoldKey && !bell.Closed(said.of.Acked()):
		return true, c.nackUncounted(ctx, said, errHoldsForOne)
	case said.putAside.Load():
		return true, nil
	case bell.Closed(said.of.Acked()): // it won't be redelivered, so c has to handle it or keep it as a dead letter
	default:
		if first := said.first.Swap(nil); first != nil && c.mayOvertake(first, msg) {
			return true, c.queueFor(ctx, first)
		}
	}
	return false, nil
}

// mayOvertake reports whether the consumer before c has let a message through without asking for its turn.
func (c *core) mayOvertake(first *delivery, msg *message.Message) bool {
	if first.unwanted {
		return first.orderingKey(first.origin.raw) != "" && (c.config.Wants == nil || c.config.Wants(msg))
	}
	return (first.lane != [16]byte{} || first.invalid) && first.verdict != dedup.Proceed
}

// queueFor defers a message that the consumer before c has not run, such as its duplicate. That one has not asked whether
// it is the message's turn, and for c it may be new.
func (c *core) queueFor(ctx context.Context, first *delivery) error {
	of := first.deferral.of
	if first.lane == ([16]byte{}) {
		first.lane = of.laneOf(first, first.origin.raw)
	}
	message := of.deferred(first)
	message.Stamp = first.stamp
	message.ID = digest("oncebox queued 1", string(message.ID[:])) // the message itself may still hold its key, and never reach c
	if first.unwanted {
		message.ClaimID = message.ID // with a claim, it counts against the limit
	}
	if err := of.putAside(ctx, first, message, 0); err != nil {
		return c.nackUncounted(ctx, first.origin, err)
	}
	return nil
}

// nackUncounted returns the error for a message that c does not look at.
func (c *core) nackUncounted(ctx context.Context, said *arrival, err error) error {
	delayRedelivery(ctx, said, pace{first: c.config.NackDelay})
	return fmt.Errorf("consumer %s: %w", c.config.Name, dedup.NotNow(err))
}

// deferralOf returns the subscription through which c may defer a message, or nil.
func (c *core) deferralOf(said *arrival) *deferral {
	if said == nil || said.deferral == nil || said.deferral.of != c {
		return nil
	}
	return said.deferral
}

// due returns the deferred message that the delivery retries, or nil.
func (d *delivery) due() *store.Due {
	if d.deferral == nil {
		return nil
	}
	return d.origin.due
}

var errKeyChanged = errors.New("it is not the one with which the message was deferred: Key must depend only on UUID, metadata and payload; if Key was changed, redrive the letter")

// isInLane reports whether the delivery retries a message that is stored in the lane of its key.
func (d *delivery) isInLane() bool { return d.due() != nil && d.due().Lane == d.lane }

// hasNoLane reports whether a message is a redriven letter that had no lane. Those share one, which stands for no key.
func (c *core) hasNoLane(message store.Deferred) bool {
	return message.Lane == store.DeadLetter{Consumer: c.identity, Topic: message.Topic}.AsDeferred().Lane
}

// wasUnread reports whether a deferred message was stored by a process that could not read it, and so may be in the wrong lane.
func (c *core) wasUnread(d *delivery, msg *message.Message) bool {
	due := d.due()
	return due.ClaimID.IsZero() || due.ClaimID == due.ID || c.hasNoLane(due.Deferred) || due.ClaimID != d.claim.ID && c.isStandIn(msg, due.ClaimID)
}

// askForTurn adds the questions about its turn to a message's claim.
func (c *core) askForTurn(d *delivery, msg *message.Message) error {
	if c.config.Version != nil && !c.identity.Shadow {
		entity, version, err := c.config.Version(msg)
		if err != nil {
			return fmt.Errorf("version: %w", err)
		}
		if entity != "" {
			d.claim.Entity, d.claim.Version = digest("oncebox entity 1", c.config.Name, entity), version
		}
	}
	switch due := d.due(); {
	case d.deferral == nil:
		return nil
	case due == nil:
		d.lane = c.laneOf(d, cmp.Or(d.origin.raw, msg))
		d.claim.Lane = d.lane
	case d.deferral.config.OrderingKey != nil && c.wasUnread(d, msg):
		if d.lane = c.laneOf(d, msg); !d.isInLane() {
			d.claim.Lane = d.lane
		}
	case due.ClaimID != d.claim.ID && !due.Redriven && ownKey(c.config.Key) != nil && !c.isStandIn(msg, due.ClaimID, d.claim.ID):
		// A duplicate from the broker would run too. The key of a type changes only with a deployment, for those as well.
		return fmt.Errorf("key: %w", errKeyChanged)
	default: // it is the first of its lane
		d.lane = due.Lane
	}
	return nil
}

// digest returns what is stored in place of some texts.
//
// Invariant: neither the function nor its callers' first parts ever change.
func digest(parts ...string) [16]byte {
	sum := sha256.Sum256([]byte(dedup.JoinParts(parts...)))
	return [16]byte(sum[:16])
}

// orderingKey returns that of a message from a subscription that defers, or "".
func (d *delivery) orderingKey(came *message.Message) string {
	if of := d.deferral.config.OrderingKey; of != nil && d.origin.Lanes == nil {
		return of(came)
	}
	return d.origin.Key
}

// laneOf returns the lane of a new message. One without an ordering key shares it only with its duplicates.
func (c *core) laneOf(d *delivery, came *message.Message) [16]byte {
	key := d.orderingKey(came)
	if key == "" {
		return digest("oncebox own lane 1", d.deferral.topic, string(d.claim.ID[:]))
	}
	return digest("oncebox lane 1", c.config.Name, d.deferral.topic, key)
}

// errNoTurns is the error for a wrapper that hides the answers.
var errNoTurns = dedup.NotNow(errors.New("the store's transactions lack the role store.Turns, which Defer and Version need: a wrapper must pass its method Turn on"))

// takeTurns applies the store's answers to the new deliveries. A stale one commits its claim like a duplicate would.
// One that is behind is busy; see behind.go.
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

// replayed returns the event of a delivery whose verdict is Replay.
func (d *delivery) replayed() Event {
	if d.turn.Stale {
		return d.event(EventStale)
	}
	return d.event(EventDuplicate)
}

// deferred returns a delivery's message as it is stored.
func (c *core) deferred(d *delivery) store.Deferred {
	if due := d.due(); due != nil {
		message := due.Deferred
		if !d.isInLane() && d.lane != ([16]byte{}) { // it moves to the lane of its key
			message.Lane, message.ClaimID, message.Stamp = d.lane, d.claim.ID, time.Time{}
			message.ID = deferredID(message, d.claim.Fingerprint)
		}
		return message
	}
	return c.deferredAs(d, d.origin.raw)
}

// deferredAs is deferred for a message from the broker, which its subscriber has given as raw.
func (c *core) deferredAs(d *delivery, raw *message.Message) store.Deferred {
	message := store.Deferred{
		Lane: d.lane, Consumer: c.identity, ClaimID: d.claim.ID, Topic: d.deferral.topic,
		MessageID: raw.UUID, Metadata: raw.Metadata, Payload: raw.Payload, Broker: d.source,
	}
	if d.origin.Place != (flow.Place{}) {
		message.Place = d.origin.Place[:]
	}
	message.ID = deferredID(message, d.claim.Fingerprint)
	return message
}

// deferredID tells apart what would be different dead letters.
func deferredID(of store.Deferred, fingerprint dedup.Fingerprint) [16]byte {
	letter := store.DeadLetter{ClaimID: of.ClaimID, MessageID: of.MessageID, Metadata: of.Metadata, Payload: of.Payload}.ID()
	return digest("oncebox deferred 1", string(of.Lane[:]), string(letter[:]), string(fingerprint.Bytes()))
}

var errDeferLimit = errors.New("the consumer has reached its limit of deferred messages")

// putAside stores a message that has come from the broker.
func (c *core) putAside(ctx context.Context, d *delivery, message store.Deferred, delay time.Duration) error {
	if d.deferral.retrier.Full() {
		facts := append([]any{"limit", d.deferral.config.Limit}, c.roles.next("stuck")...)
		c.logFault(ctx, slog.LevelWarn, "too many messages are deferred: further ones stay with the broker, and may hold others up", facts...)
		return errDeferLimit
	}
	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	err := d.deferral.retrier.Defer(recording, message, delay)
	if c.noteStore(ctx, err); err == nil {
		d.origin.putAside.Store(true)
	}
	return err
}

// deferBehind ends a delivery that is behind deferred messages of its key. stamp is zero if its claim is known not to
// have been swept; from now on the sweeper keeps it.
func (c *core) deferBehind(ctx context.Context, d *delivery, stamp time.Time) error {
	message := c.deferred(d)
	message.Stamp = stamp
	switch err := c.putAside(ctx, d, message, 0); {
	case errors.Is(err, errDeferLimit):
		return c.nack(ctx, d, d.event(EventBusy), fmt.Errorf("%w: earlier messages of its key are deferred, and %w", ErrBusy, err))
	case err != nil:
		event := d.event(EventUnavailable)
		event.Class = dedup.ClassInfrastructure
		return c.nack(ctx, d, event, err)
	}
	c.tell(ctx, d, d.event(EventDeferred))
	return nil
}

// deferFailed stores a message whose run has failed, and reports whether it has. It never does for a claim in flight, a
// shutdown or an outage, which are not the message's own trouble.
func (c *core) deferFailed(ctx context.Context, d *delivery, event Event, err error) bool {
	counted := event.Kind == EventFailed && event.Class.Counted() && event.Attempts > 0
	asked := event.Kind == EventUnavailable && dedup.DelayOf(err) > 0 && !errors.Is(err, store.ErrUnavailable)
	if d.deferral == nil || d.isInLane() || d.due() == nil && d.origin.raw == nil || d.lane == ([16]byte{}) || !counted && !asked {
		return false
	}
	delay := c.paceOf(event, err).delay(d.deferral.nackDelay())
	if after := d.deferral.config.After; after > 0 && delay <= after {
		return false
	}
	if c.putAside(ctx, d, c.deferred(d), delay) != nil {
		return false
	}
	if to := d.deferral.config.Logger; to != nil { // with the router's fields
		to.Error("Handler returned error; its message is deferred", fmt.Errorf("consumer %s: claim %s: %w", c.config.Name, d.claim.ID, err),
			watermill.LogFields{"handler_name": message.HandlerNameFromCtx(ctx), "message_uuid": d.letter.MessageID})
	} else {
		c.logFault(ctx, slog.LevelInfo, "message has failed, and is deferred", "claim", d.claim.ID.String())
	}
	if d.origin.Lanes == nil && d.deferral.brake.On() { // lanes obey it themselves; here a late ack slows the subscriber down
		deadline.Sleep(ctx, min(d.deferral.interval(), DefaultBusyHold))
	}
	return true
}

// letterOfRun returns the dead letter of a message whose own run has failed.
func (c *core) letterOfRun(d *delivery) store.DeadLetter {
	letter := d.letterInLane()
	if d.deferral != nil && d.deferral.config.OnDead == HoldKey && d.lane != ([16]byte{}) {
		if held := c.deferred(d); !c.hasNoLane(held) {
			letter.Holds = &held
		}
	}
	return letter
}

// letterInLane returns a delivery's dead letter, with the lane to which a redrive returns it.
func (d *delivery) letterInLane() store.DeadLetter {
	letter := *d.letter
	if d.lane != ([16]byte{}) && letter.MessageID != "" { // else its ID would depend on that
		letter.Metadata = maps.Clone(letter.Metadata)
		if letter.Metadata == nil {
			letter.Metadata = make(map[string]string, 1)
		}
		letter.Metadata[headers.Lane] = hex.EncodeToString(d.lane[:])
	}
	return letter
}

// Lanes commit only their floor, so a new owner reads again what was finished long ago. That is harmless, except in the
// two cases below.

// wasDropped reports whether a message is the reread of one whose dead letter an operator has dropped, perhaps to erase it.
// If that can't be known, the letter is stored.
func (c *core) wasDropped(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	var sent time.Time
	if due := d.due(); due != nil {
		sent = due.At
	} else if d.origin != nil && d.origin.Place != (flow.Place{}) {
		sent = d.origin.at
	}
	if sent.Unix() <= 0 || c.roles.drops == nil {
		return false
	}
	dropped, err := c.roles.drops.Dropped(ctx, letter.ID())
	return err == nil && dropped.After(sent) && dropped.After(d.stamp)
}

// rereads reports whether the record was last taken for this very message, or for a later one of its source. Only a new
// message may open a generation, whose new provider keys would charge again.
func (e *effort) rereads(held *store.HeldRecord) bool {
	return e.origin != nil && e.origin.Place != (flow.Place{}) && flow.Place(held.Holder[:len(flow.Place{})]).Passed(e.origin.Place)
}
