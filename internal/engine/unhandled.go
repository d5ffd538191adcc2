//go:build ignore

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// typedKeyer is the key of a consumer in a service, which knows the types of its messages and its other deployments.
type typedKeyer interface {
	// Own returns the key that the program has set. If that is nil, keys have their type, and depend on no context.
	Own() Keyer
	// StandIn returns the key of a message that is left to another deployment. Its failures are counted under it, and its own
	// key stays free.
	StandIn(msg *message.Message) dedup.Key
	// Unhandled returns a [keptError] for a message that has no handler.
	Unhandled(msg *message.Message) error
	// HoldsUnread reports whether HoldKey applies to a message that can't be read.
	HoldsUnread(msg *message.Message) bool
	// TypeNames returns all names of a message's type, its own first; nil if it has no handler.
	TypeNames(msg *message.Message) []string
	// OtherFingerprints returns those that other deployments give a message.
	OtherFingerprints(msg *message.Message) []dedup.Fingerprint
}

// keptError is the error of a key whose type has no handler.
type keptError interface {
	error
	// KeptAs is the same for all messages of that type.
	KeptAs() string
}

// ownKey returns the key that the program has set, which is nil if a service takes it from the types.
func ownKey(key Keyer) Keyer {
	if typed, is := key.(typedKeyer); is {
		return typed.Own()
	}
	return key
}

// isStandIn reports whether one of the claims only stands in for that of a message.
func (c *core) isStandIn(msg *message.Message, claims ...dedup.ClaimID) bool {
	typed, is := c.config.Key.(typedKeyer)
	if !is {
		return false
	}
	standIn, err := dedup.NewClaimID(c.config.Name, typed.StandIn(msg))
	return err == nil && slices.Contains(claims, standIn)
}

// decline returns the error for a message that Config.Wants has declined. One that a deployment with its handler has deferred
// is kept, since this is its only copy.
func (c *core) decline(d *delivery, msg *message.Message) error {
	typed, is := c.config.Key.(typedKeyer)
	if due := d.due(); is && due != nil && !due.Redriven && !due.ClaimID.IsZero() && !c.isStandIn(msg, due.ClaimID) {
		return fmt.Errorf("key: %w", typed.Unhandled(msg))
	}
	return errUnwanted
}

// A topic may have millions of messages of a type without a handler. They are deferred in one lane, without a claim. The
// first becomes a dead letter that holds the lane, so its redrive runs them all.

// keptLane returns the lane of a message that is kept for this reason. is is false for any other reason, or without deferral.
func (c *core) keptLane(d *delivery, reason error) (lane [16]byte, is bool) {
	kept, is := errors.AsType[keptError](reason)
	if !is || d.deferral == nil {
		return lane, false
	}
	return digest("oncebox kept lane 1", c.config.Name, d.deferral.topic, kept.KeptAs()), true
}

// keep ends the delivery of a message from the broker that has no handler, or can't be read.
func (c *core) keep(ctx context.Context, d *delivery, lane [16]byte) error {
	c.report(ctx, d)
	d.lane = lane
	return c.deferBehind(ctx, d, d.stamp)
}

// letterOfKept returns the dead letter of a deferred message that has no handler.
func (c *core) letterOfKept(d *delivery, lane [16]byte) store.DeadLetter {
	if d.lane = d.due().Lane; d.lane != lane { // it has waited in the lane of its key
		return c.letterOfRun(d)
	}
	letter := d.letterInLane()
	letter.Holds = new(c.deferred(d))
	return letter
}

// A message that can't be read holds its ordering key in the same way: it waits in that lane, and becomes a dead letter when
// it is the first there.

// laneOfUnread returns the lane that such a message must hold. holds is false if there is none.
func (c *core) laneOfUnread(d *delivery, msg *message.Message, reason error) (lane [16]byte, holds bool) {
	typed, is := c.config.Key.(typedKeyer)
	if _, kept := c.keptLane(d, reason); kept || !is || d.deferral == nil || d.deferral.config.OnDead != HoldKey {
		return lane, false
	}
	came := cmp.Or(d.origin.raw, msg)
	if d.orderingKey(came) == "" || !typed.HoldsUnread(msg) {
		return lane, false
	}
	lane = c.laneOf(d, came)
	return lane, d.due() == nil && d.origin.raw != nil || d.due() != nil && d.due().Lane == lane
}

// refuseUnread ends the delivery of a message without a claim.
func (c *core) refuseUnread(ctx context.Context, d *delivery, msg *message.Message, reason error) error {
	if lane, holds := c.laneOfUnread(d, msg, reason); holds && d.due() == nil {
		d.invalid, d.claim.ID = true, dedup.ClaimID{}
		return c.keep(ctx, d, lane)
	} else if holds {
		d.lane = lane
		d.letter.Holds = new(c.deferred(d))
	}
	return c.quarantine(ctx, d, dedup.ClassInvalidKey, reason)
}

// isSameType reports whether a claim was made for the type of a delivery, under another of its names.
func (c *core) isSameType(d *delivery, theirs mark) bool {
	typed, is := c.config.Key.(typedKeyer)
	return is && (typed.Own() == nil || slices.ContainsFunc(typed.TypeNames(d.kind.of), func(name string) bool {
		return newMark(d.key, name, "", dedup.Fingerprint{}).typ == theirs.typ
	}))
}

// typeName returns the type that a claim records. A service's key has the type, unless it is the program's own.
func (c *core) typeName(msg *message.Message) string {
	name := msg.Metadata.Get(typeMetadata)
	if typed, is := c.config.Key.(typedKeyer); is && typed.Own() != nil {
		if names := typed.TypeNames(msg); !slices.Contains(names, name) {
			return cmp.Or(names...)
		}
	}
	return name
}

// hadFingerprint reports whether another deployment gives a delivery's message the fingerprint of a claim, or has given it that
// when it deferred it.
func (c *core) hadFingerprint(d *delivery, held dedup.Fingerprint) bool {
	if due := d.due(); due != nil && deferredID(due.Deferred, held) == due.ID {
		return true
	}
	theirs, _ := markOf(held)
	typed, is := c.config.Key.(typedKeyer)
	return is && d.kind.of != nil && slices.ContainsFunc(typed.OtherFingerprints(d.kind.of), func(other dedup.Fingerprint) bool {
		return contentOf(other) == theirs.content
	})
}
