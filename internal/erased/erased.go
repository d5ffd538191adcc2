// Package erased names the mark that the erasure of a dead letter leaves. A store records the mark like the drop of a
// letter with that ID. A consumer that finds it does not store the message again.
package erased

import (
	"crypto/sha256"

	"github.com/oncebox/oncebox/dedup"
)

// Mark returns the mark of a letter. If its intent has failed, the mark covers every message of that intent, since a
// producer may send it again under another ID.
//
// Invariant: marks are stored, so the function never changes.
func Mark(letter [16]byte, claim dedup.ClaimID, class dedup.Class) [16]byte {
	if !claim.IsZero() && (class == dedup.ClassPermanent || class == dedup.ClassExhausted || class == dedup.ClassIndeterminate) {
		letter = claim
	}
	sum := sha256.Sum256(append([]byte("oncebox erased 1"), letter[:]...))
	return [16]byte(sum[:16])
}
