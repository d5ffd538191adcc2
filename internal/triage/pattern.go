package triage

import (
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// Pattern returns the first line of an error with its data masked; see [mask.Pattern].
func Pattern(reason string) string { return mask.Pattern(reason) }

// PatternOf is [Pattern] for a letter, whose class tells oncebox's own texts from those of a handler.
func PatternOf(letter store.StoredLetter) string {
	if parked.IsRestored(letter.Reason) { // its time would be masked
		return mask.Pattern(parked.WithoutCutoff(letter.Reason))
	}
	if letter.Class == dedup.ClassInvalidKey {
		return mask.Refusal(letter.Reason)
	}
	return mask.Pattern(letter.Reason)
}
