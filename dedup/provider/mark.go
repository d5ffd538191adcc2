package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// inFlightDelay is the default retry delay while an earlier try is in flight. It is the longest wait that any
// provider asks for.
const inFlightDelay = 30 * time.Second

// ErrFinalError means that the provider's error leaves the outcome unknown, and that every retry gets the same error.
// Under consumer.SafeToRepeat the intent is parked immediately.
var ErrFinalError = errors.New("provider gives this error to each try, and it does not say what happened; look for the payment")

// Mark wraps an SDK's error according to the outcome of the run's last call, so that the consumer can classify it:
//
//   - a definitive failure is dedup.Permanent, unless another call of this run is unsettled;
//   - a Rejected call, or one that the ledger refused, is dedup.NoEffect if no other call of this run and no earlier
//     run (see [Intent.Fresh]) can have had an effect;
//   - a call in flight, and an answer that names a delay, is dedup.RetryAfter;
//   - a call that was not made has the reason in its chain, such as [ErrWindowOver], even if the
//     SDK has dropped it;
//   - an error that the provider gives to each further try has [ErrFinalError] in its chain.
//
// Any other error is returned unchanged. Call Mark right after the SDK returns err: a later provider call changes the
// result.
func Mark(ctx context.Context, err error) error {
	found, ok := runFrom(ctx)
	if !ok || err == nil {
		return err
	}
	last := found.tally.latest()
	outcome, delay := last.outcome, last.delay
	if last.cause != nil && !errors.Is(err, last.cause) {
		err = fmt.Errorf("%w: %w", last.cause, err)
	}
	switch {
	case outcome == Failed:
		if found.tally.all(Outcome.Settled) {
			return dedup.Permanent(err)
		}
	case outcome == Rejected, outcome == "" && last.cause != nil:
		if found.intent.Fresh && found.tally.all(Outcome.Harmless) {
			err = dedup.NoEffect(err)
		}
	case outcome == InFlight:
		delay = cmp.Or(delay, inFlightDelay)
	}
	if delay > 0 {
		err = dedup.RetryAfter(err, delay)
	}
	return err
}
