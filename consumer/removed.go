package consumer

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/erased"
	"github.com/oncebox/oncebox/store"
)

// staysRemoved reports whether storing a letter would undo an operator's drop or erasure.
func (c *core) staysRemoved(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	forms, former := []store.DeadLetter{letter}, letter
	if former.Metadata = nil; letter.MessageID != "" && former.ID() != letter.ID() { // its ID in earlier releases
		forms = append(forms, former)
	}
	return slices.ContainsFunc(forms, func(one store.DeadLetter) bool { return c.wasDropped(ctx, d, one) || c.wasErased(ctx, d, one) })
}

// wasErased reports whether a letter has the mark of an erasure. If that can't be known, the letter is stored.
func (c *core) wasErased(ctx context.Context, d *delivery, letter store.DeadLetter) bool {
	if c.roles.drops == nil {
		return false
	}
	var failed dedup.ClaimID // a later failure or an unknown outcome needs its letter
	if d.verdict == dedup.FailedBefore && letter.Class == dedup.ClassPermanent {
		failed = letter.ClaimID
	}
	at, err := c.roles.drops.Dropped(ctx, erased.Mark(letter.ID(), failed, letter.Class))
	return err == nil && !at.IsZero()
}
