package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
)

// This file is the door. Every input passes admit before a state machine sees it, whichever entrance it has come through. So a
// guard that is added there reaches messages, calls and requests. The messages of a batch pass admitMember instead, which sends
// each unusual one back, to come alone through admit.

// admit derives the claim of an input, and calls handle unless the input has its outcome by then. A nil error acks a message.
// handle gets the error of a message's key only in observe mode, which runs every message.
func (c *Core) admit(ctx context.Context, d *delivery, in Input, handle func(ctx context.Context, invalid error) error) error {
	if d.isCall() {
		if err := c.identifyCall(d, in); err != nil {
			return err
		}
		return handle(c.traceCall(ctx, d), nil)
	}
	d.letter = c.letterOf(d.message)
	ctx = c.arrive(ctx, d)
	if c.isForeignRedrive(d) {
		return c.skipForeignRedrive(ctx, d)
	}
	invalid := c.identifyWatched(ctx, d)
	switch {
	case errors.Is(invalid, errUnread):
		return c.interrupted(ctx, d, invalid)
	case errors.Is(invalid, ErrUnwanted):
		d.unwanted = true
		c.ignore(ctx, d, true)
		return nil
	case invalid != nil && !c.identity.Shadow:
		return c.refuseUnread(ctx, d, invalid)
	}
	return c.buryIfAckedEarly(ctx, d, handle(ctx, invalid))
}

// admitBatch adds the wanted messages to b, up to the first that must come alone, and returns the unwanted ones among them.
func (c *Core) admitBatch(ctx context.Context, b *batch, inputs []Input) (unwanted []unwantedDelivery) {
	suspects, endWatch := c.watchBatchReading(ctx, inputs)
	defer endWatch()
	first := make(map[dedup.ClaimID]*delivery, len(inputs))
	for i, in := range inputs {
		d := c.newDelivery(in)
		d.index = i
		switch err := c.admitMember(ctx, d, slices.Contains(suspects, i)); {
		case errors.Is(err, ErrUnwanted):
			unwanted = append(unwanted, unwantedDelivery{d, len(b.all)})
			continue
		case err != nil:
			d.endForRedelivery()
			b.suspect = d
			return unwanted
		}
		if d.twin = first[d.claim.ID]; d.twin == nil {
			first[d.claim.ID] = d
		}
		b.all = append(b.all, d)
	}
	return unwanted
}

// admitMember derives the claim of a message in a batch. After an error or a panic the message must be redelivered alone.
func (c *Core) admitMember(ctx context.Context, d *delivery, suspect bool) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = Panicked(fault)
		}
	}()
	c.arrive(ctx, d)
	switch {
	case d.message.isRedriven():
		return errRedriven
	case suspect, d.origin.Deadly != nil:
		return errSuspect
	}
	return c.identify(ctx, d)
}

// identifyCall derives the claim of a call.
func (c *Core) identifyCall(d *delivery, in Input) error {
	if d.claim.Fingerprint = in.Fingerprint; d.keyless {
		return nil
	}
	d.stamp = in.Sent
	if err := c.setKey(d, in.Key); err != nil {
		d.invalid = true
		return fmt.Errorf("consumer %s: key: %w", c.config.Name, err)
	}
	return nil
}

// arrive takes over what the subscriber knows about a message, and returns a context with the delivery's span.
func (c *Core) arrive(ctx context.Context, d *delivery) context.Context {
	if d.stamp = d.message.Stamp(); d.origin != nil {
		d.source = d.origin.Broker
		if deferral := d.origin.Deferral; deferral != nil && deferral.of == c {
			d.deferral = deferral
		}
	}
	d.doubted = c.mayHaveKilled(d.message)
	switch due := d.due(); {
	case due != nil: // the sweeper has kept its claim since
		d.stamp = due.Stamp
	case d.deferral != nil:
		d.origin.first.Store(d)
	case d.origin != nil && d.origin.Due != nil && d.stamp.IsZero(): // another consumer has deferred it
		d.stamp = d.origin.Due.Stamp
	}
	return c.traceMessage(ctx, d)
}

// ignore ends the delivery of an unwanted message. next means that no earlier message waits, so that its age is the
// consumer's progress.
func (c *Core) ignore(ctx context.Context, d *delivery, next bool) {
	if next {
		c.report(ctx, d)
	}
	c.tell(ctx, d, d.event(EventIgnored))
}

// delivery is an input on its way through the engine.
type delivery struct {
	// The first fields are from the input.

	run Run
	// message is nil for a call.
	message *Message
	// publishes is as in [Input].
	publishes bool
	// keyless means that it is a request which only wants a transaction.
	keyless bool
	// index is its place among the inputs of its batch.
	index int
	// origin is the arrival of its message, or of the message that it is a copy of. from is nil for a copy. Both are nil if no
	// subscriber has attached one.
	origin, from *Arrival
	// to is the handler that has received the message of a leased consumer.
	to Recipient

	// The door sets the next fields.

	// id is what the entrance has read from the message.
	id    Identity
	claim store.Claim
	// key is the key from which the claim was derived.
	key  dedup.Key
	kind kind
	// letter is the message as a dead letter. It is nil for a call and in a batch, which make none.
	letter *store.DeadLetter
	// stamp is when the broker stamped the message, or the call was first sent; zero if that is unknown.
	stamp time.Time
	// source is what the message came from, such as "kafka"; empty if that is unknown.
	source string
	// deferral is the subscription that may defer the message, or nil. lane is then the message's, once it has a claim.
	deferral *Deferral
	lane     [16]byte
	// invalid means that the key, fingerprint or version can't be read, and unwanted that the message is for another consumer.
	invalid, unwanted bool
	// twin is an earlier delivery in the batch with the same claim; usually nil.
	twin *delivery

	// The rest is the result of the latest attempt to claim.

	verdict dedup.Verdict
	// isNew means that the claim was free.
	isNew bool
	// heldByOther means that the record has a fingerprint that is not this handler's.
	heldByOther bool
	// turn is why the handler does not run although the claim is free.
	turn store.Turn
	// number is the index of the claim in its transaction.
	number int

	watching
	journal
}

func (c *Core) newDelivery(in Input) *delivery {
	d := &delivery{run: in.Run, message: in.Message, publishes: in.Publishes, claim: c.blankClaim(), journal: journal{began: time.Now()}}
	if message := in.Message; message != nil {
		if d.origin, d.to = message.Arrival, message.Recipient; !message.Copied {
			d.from = message.Arrival
		}
	}
	return d
}

func (d *delivery) isCall() bool { return d.message == nil }

// blankClaim returns what all claims of the consumer have in common.
func (c *Core) blankClaim() store.Claim {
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
func (d *delivery) lanes() *feedback.Lanes {
	if d.origin == nil {
		return nil
	}
	return d.origin.Lanes
}

// horizon returns how long the topic of the message keeps it, or zero.
func (d *delivery) horizon() time.Duration {
	if d.isCall() {
		return 0
	}
	return d.message.Horizon
}
