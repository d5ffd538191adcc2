package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"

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
	// Observed means that the consumer is in observe mode, where Key is random. A [Transport] then keeps the key that a
	// request already has, since it may be the only protection. Optional.
	Observed bool
	// Namespace keeps provider keys and references apart from those of an equal intent in another database. It must
	// be the same on every run. Optional.
	Namespace string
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
	// references replace the intent unless nil; see [WithReferences].
	references map[string]string
}

// WithIntent returns a context for one run of a handler. It also tracks the outcomes of the run's calls; see
// [Unsettled].
func WithIntent(ctx context.Context, intent Intent) context.Context {
	return context.WithValue(ctx, runKey{}, run{intent: intent, tally: newTally()})
}

// WithReferences replaces [WithIntent] for looking up the calls of an intent whose key is withheld. [Reference] then
// returns the given references, by step. Calls with an effect are refused.
func WithReferences(ctx context.Context, byStep map[string]string) context.Context {
	references := make(map[string]string, len(byStep))
	maps.Copy(references, byStep)
	return context.WithValue(ctx, runKey{}, run{tally: newTally(), references: references})
}

// WithStep returns a context whose calls belong to the named step, at most 128 bytes. A handler that calls one
// operation twice, such as for two refunds, must give each call its own step, the same on every run. Otherwise the second is refused.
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
