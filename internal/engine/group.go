package engine

import (
	"context"
	"log/slog"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/store"
)

// In a group of event handlers, each type is an intent of its own, whose key includes the type. Its message IDs and
// provider keys are therefore the same in whatever order the types come.
//
// Earlier releases claimed the bare key, and what they have handled must not run again. So a new event also looks at
// that claim. A transactional consumer takes it if it is free, so that processes of those releases see duplicates.

// bareClaim is the claim of an event's key without its type.
type bareClaim struct {
	id  dedup.ClaimID
	key dedup.Key
}

// moveToTypedKey moves the event to the claim of its type. A redriven message returns to the claim of its dead letter.
func (c *Core) moveToTypedKey(d *delivery) error {
	bare := &bareClaim{d.claim.ID, d.key}
	c.noteGroupType(d.kind.name)
	if d.message.Metadata[store.HeaderRedriven] == bare.id.String() {
		return nil
	}
	if !c.identity.Shadow {
		d.kind.bare = bare
	}
	return c.setKey(d, typedkey.InGroup(d.kind.name, d.key))
}

// mayBeOwn reports whether the bare claim, which has this fingerprint, may have been taken for the delivery's intent.
func (d *delivery) mayBeOwn(held dedup.Fingerprint) bool {
	theirs, typed := splitFingerprint(held)
	return !typed || theirs.typ == d.kind.parts.typ
}

// noteGroupType remembers a name that the program has given to a type of a group. A program has few.
func (c *Core) noteGroupType(name string) {
	if _, known := c.groupTypes.Load(name); !known {
		c.groupTypes.Store(name, true)
	}
}

// warnOfRename is for an event whose key another type has had. Two types may share a key, but not if one is the other's former name.
func (c *Core) warnOfRename(ctx context.Context, d *delivery, held dedup.Fingerprint) {
	theirs, _ := splitFingerprint(held)
	for name := range c.groupTypes.Range {
		if newTypedFingerprint(d.kind.bare.key, name.(string), "", dedup.Fingerprint{}).typ == theirs.typ { //nolint:forcetypeassert // see noteGroupType
			return
		}
	}
	c.LogFault(ctx, slog.LevelWarn, "event runs although its key was handled under a type that this process has not met", "type", d.kind.name,
		"claim", d.claim.ID.String(), "next", "nothing, unless this type was renamed: then the event takes effect twice, so restore the name")
}

// moveToBare makes the bare claim that of the delivery.
func (d *delivery) moveToBare() {
	d.claim.ID, d.key, d.kind.bare = d.kind.bare.id, d.kind.bare.key, nil
	if d.letter != nil {
		d.letter.ClaimID = d.claim.ID
	}
}

// claimBareToo takes the bare claim for a new event. If it may be the event's own, it decides the verdict. ctx carries
// the transaction.
func (c *Transactional) claimBareToo(ctx context.Context, d *delivery) error {
	bare := d.claim
	bare.ID = d.kind.bare.id
	held, err := within(c.Core, c.store.ClaimAlso)(ctx, bare)
	if held == nil {
		return err
	}
	if !d.mayBeOwn(held.Record.Fingerprint) {
		c.warnOfRename(ctx, d, held.Record.Fingerprint)
		return err
	}
	if d.verdict = c.decide(ctx, d, held.Record, held.Now); d.verdict != dedup.Busy {
		d.moveToBare()
	}
	return nil
}

// findBare moves an event of a group to the record of its bare key, if that exists and may be its own.
func (l *Leased) findBare(ctx context.Context, e *leasedDelivery) error {
	if e.kind.bare == nil {
		return nil
	}
	return l.ask(ctx, func(ctx context.Context) error {
		held, err := l.store.Find(ctx, e.kind.bare.id, "")
		if held != nil && e.mayBeOwn(held.Record.Fingerprint) {
			e.moveToBare()
		}
		return err
	})
}
