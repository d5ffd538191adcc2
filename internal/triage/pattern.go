package triage

import (
	"cmp"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// Pattern returns the first line of an error with its data masked; see [mask.Pattern].
func Pattern(reason string) string { return mask.Pattern(reason) }

// PatternOf is [Pattern] for a letter, whose class tells oncebox's own texts from those of a handler.
func PatternOf(letter store.StoredLetter) string {
	return parked.Pattern(letter.Reason, letter.Class == dedup.ClassInvalidKey)
}

// CauseOf is [PatternOf] for people. A letter without a reason has its class.
func CauseOf(letter store.StoredLetter) string {
	return cmp.Or(parked.Plainly(PatternOf(letter)), ClassText(letter.Class))
}

// ClassText is the class of a letter for people.
func ClassText(class dedup.Class) string {
	return cmp.Or(map[dedup.Class]string{
		dedup.ClassPermanent: "failed permanently", dedup.ClassExhausted: "failed too often", dedup.ClassKeyReused: "reused key",
		dedup.ClassInvalidKey: "unreadable", dedup.ClassExpired: "too old to tell", dedup.ClassIndeterminate: "unknown outcome",
	}[class], string(class))
}
