package consumer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Every message enters here, whichever kind of consumer it is for. So a check that is added reaches both.

// checkWiring reports whether the consumer must not look at a message or a batch. outcome is then its result.
func (c *core) checkWiring(msg *message.Message, from *arrival, takesBatches bool) (ended bool, outcome error) {
	if err := c.refuseForeignBatch(msg, from, takesBatches); err != nil {
		return true, fmt.Errorf("consumer %s: %w", c.config.Name, err)
	}
	if left, err := c.leaveToDeferral(msg.Context(), msg); left {
		return true, err
	}
	err := c.refuseDoubleWrap(msg)
	return err != nil, err
}

// admit derives the claim of a single message, and calls handle unless the message has its outcome by then. A nil error
// acks the message. handle gets the error of a key only in observe mode, which runs every message. came is the
// [original] of msg.
func (c *core) admit(d *delivery, msg, came *message.Message, from *arrival, handle func(ctx context.Context, invalid error) error) error {
	through := false
	defer func() {
		if !through { // an outer retry or poison queue must not see the handler's partial changes
			copyOnto(msg, came)
		}
	}()
	d.letter = c.letterOf(msg)
	ctx := c.arrived(despiteEarlyAck(msg.Context(), msg), d, msg, from)
	ctx, foreign := c.isForeignRedrive(ctx, d, msg)
	if foreign {
		return c.skipForeignRedrive(ctx, d, msg)
	}
	invalid := c.identifyWatched(ctx, d, msg)
	switch {
	case errors.Is(invalid, errUnread):
		return c.interrupted(ctx, d, invalid)
	case errors.Is(invalid, errUnwanted):
		d.unwanted = true
		c.ignore(ctx, d, true)
		return nil
	case invalid != nil && !c.identity.Shadow:
		return c.refuseUnread(ctx, d, msg, invalid)
	}
	if err := handle(ctx, invalid); err != nil {
		c.watchForPoisonQueue(ctx, msg, err)
		return c.buryIfAckedEarly(ctx, d, msg, err)
	}
	through = true
	return nil
}
