package dedup

import (
	"errors"
	"time"
)

// Verdict is the decision on a delivery.
type Verdict string

// The verdicts. The decision table in docs/consumers.md shows how each kind of consumer responds.
const (
	// Proceed: the claim is new; run the handler.
	Proceed Verdict = "proceed"
	// Replay: the intent has taken effect; acknowledge, or return the stored answer.
	Replay Verdict = "replay"
	// Busy: another delivery is in flight; retry later, never acknowledge.
	Busy Verdict = "busy"
	// Retry: the last run has failed, and its owner has released the record; reclaim by
	// compare-and-swap and run the handler.
	Retry Verdict = "retry"
	// Recover: the owner's lease has run out; reclaim by compare-and-swap, then follow
	// the action's recovery path. It is never a plain second run.
	Recover Verdict = "recover"
	// KeyReused: the key is held by an intent with another fingerprint.
	KeyReused Verdict = "key_reused"
	// FailedBefore: the intent failed permanently; the stored failure is the answer.
	FailedBefore Verdict = "failed"
	// Expired: the record is past its retention; the action's [ExpiredPolicy] decides.
	Expired Verdict = "expired"
)

// ErrKeyReused means that a key is held by an intent with another fingerprint; see [KeyReused].
var ErrKeyReused = errors.New("key was used for another intent: its fingerprint differs")

// Decide returns the verdict on a delivery with fingerprint fp that found the record held, at the store's time now.
// Call it only if the claim could not be taken; otherwise the verdict is [Proceed].
//
// Invariant: the fingerprint comes first, so that no state hides a reused key.
func Decide(held Record, fp Fingerprint, now time.Time) Verdict {
	if held.Fingerprint.Declared() && fp.Declared() && !held.Fingerprint.Equal(fp) {
		return KeyReused
	}
	if held.Status == Processing {
		if held.LockedUntil.After(now) {
			return Busy
		}
		if held.Released {
			return Retry
		}
		return Recover
	}
	if held.Failure == ClassIndeterminate {
		return FailedBefore // an unknown outcome never expires
	}
	if !held.ExpiresAt.IsZero() && !held.ExpiresAt.After(now) {
		return Expired
	}
	if held.Status == Failed {
		return FailedBefore
	}
	return Replay
}
