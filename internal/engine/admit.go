package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/dedup"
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
