package provider

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
)

// ErrNoIntent means that a call with an effect was made outside a handler of a leased action, or
// without its context. The call was not made: each try would have had another key.
var ErrNoIntent = errors.New("context has no intent; pass the handler's context, so that a retry has the same key")

// Intent is what the handler of a leased action works on.
type Intent struct {
	// Consumer is the name of the logical handler. Required.
	Consumer string
	// Key is the intent's idempotency key. Required.
	Key dedup.Key
	// Generation counts the permitted executions under the key, from 1. Each has its own provider keys. Required.
	Generation int
	// Fresh means that no earlier run of this generation can have had an effect, as on the first run. Without it,
	// [Mark] never applies dedup.NoEffect. Optional.
	Fresh bool
	// Ledger remembers the calls of this generation. Required.
	Ledger Ledger
}

// validate checks what keys are made of.
func (i Intent) validate() error {
	_, err := dedup.NewClaimID(i.Consumer, i.Key)
	if i.Generation < 1 {
		err = errors.Join(err, fmt.Errorf("Generation: %d is less than 1", i.Generation))
	}
	return err
}

type (
	runKey  struct{}
	stepKey struct{}
)

// run is one run of a handler.
type run struct {
	intent Intent
	tally  *tally
}

// WithIntent returns a context for one run of a handler. It also tracks the outcomes of the run's calls; see
// [Unsettled].
func WithIntent(ctx context.Context, intent Intent) context.Context {
	return context.WithValue(ctx, runKey{}, run{intent: intent, tally: newTally()})
}

// WithStep returns a context whose calls belong to the named step, at most 128 bytes. A handler that calls one
// operation twice, such as for two refunds, must give each call its own step, the same on every run.
func WithStep(ctx context.Context, step string) context.Context {
	return context.WithValue(ctx, stepKey{}, step)
}

func runFrom(ctx context.Context) (run, bool) {
	found, ok := ctx.Value(runKey{}).(run)
	return found, ok
}

func stepFrom(ctx context.Context) string {
	step, _ := ctx.Value(stepKey{}).(string)
	return step
}
