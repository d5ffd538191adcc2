package provider

import (
	"crypto/subtle"
	"time"
)

// Entry is the stored state of one call: all its tries within a generation, which share one key and so one outcome.
// Its methods implement the rules of a [Ledger], so a store only loads and saves it. The zero Entry is a call that
// was never made.
type Entry struct {
	// Key is the key of the first try.
	Key string
	// Parameters is the digest of the call's parameters.
	Parameters [32]byte
	// FirstAt is the start of the first try that may have had an effect, by the ledger's clock.
	FirstAt time.Time
	// Pending counts tries that were opened but not closed: in flight or lost.
	Pending int
	// Known is the combined outcome of the closed tries; empty if there are none.
	Known Outcome
}

// Fate returns the outcome of the call as a whole; empty if it was never made.
func (e Entry) Fate() Outcome {
	if e.Pending > 0 && !e.Known.tookEffect() {
		return Unknown
	}
	return e.Known
}

// Open returns the entry with another try at now, to be saved before the call is made with the
// entry's Key. Errors are [ErrParametersDiffer] and [ErrWindowOver].
//
// A failure that the provider stored does not restart the window.
func (e Entry) Open(call Call, now time.Time) (Entry, error) {
	fate := e.Fate()
	switch {
	case fate == "" || fate == Rejected: // the provider knows of nothing
		e.Parameters, e.FirstAt = call.Parameters, now
	case subtle.ConstantTimeCompare(e.Parameters[:], call.Parameters[:]) == 0:
		return e, ErrParametersDiffer
	case !fate.Harmless() && now.Sub(e.FirstAt) >= call.WindowAfter(fate):
		return e, ErrWindowOver
	}
	if e.Key == "" {
		e.Key = call.Key
	}
	e.Pending++
	return e, nil
}

// Close returns the entry after a try has ended with outcome.
func (e Entry) Close(outcome Outcome) Entry {
	e.Pending = max(e.Pending-1, 0)
	switch {
	case e.Known.tookEffect(): // no later answer undoes that
	case outcome == Rejected && e.Known != "": // says nothing of the others
	default:
		e.Known = outcome
	}
	if outcome.Settled() && outcome != Rejected {
		e.Pending = 0 // the answer also covers the lost tries
	}
	return e
}

// Dismiss returns the entry updated to record that no try had or will have an effect. The key is kept. An entry of a
// call that has succeeded is returned unchanged, so that its window still holds.
func (e Entry) Dismiss() Entry {
	if e.Known.tookEffect() {
		return e
	}
	e.Pending, e.Known = 0, Rejected
	return e
}
