package parked

import (
	"crypto/sha256"

	"github.com/oncebox/oncebox/dedup"
)

// ErasedMark returns the mark that the erasure of a dead letter leaves. A store records it like the drop of a letter with that ID,
// and a consumer that finds it does not store the message again. If the letter's intent has failed, the mark covers every message of that intent, since a
// producer may send it again under another ID.
//
// Invariant: marks are stored, so the function never changes.
func ErasedMark(letter [16]byte, claim dedup.ClaimID, class dedup.Class) [16]byte {
	if !claim.IsZero() && (class == dedup.ClassPermanent || class == dedup.ClassExhausted || class == dedup.ClassIndeterminate) {
		letter = claim
	}
	sum := sha256.Sum256(append([]byte("oncebox erased 1"), letter[:]...))
	return [16]byte(sum[:16])
}
