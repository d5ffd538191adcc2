package provider

import (
	"context"
	"errors"
	"sync"
	"time"
)

// tally tracks the outcomes of one run's calls, which SDKs hide from the handler, and handlers from the consumer.
type tally struct {
	mu    sync.Mutex // guards the rest
	calls map[callID]Entry
	last  reply
	// taken has the requests that are under way, or whose success the handler has seen.
	taken map[callID][32]byte
}

// reply is the result of a try.
type reply struct {
	// outcome is empty when the call was not made.
	outcome Outcome
	// delay is what the provider has asked for.
	delay time.Duration
	// cause is what the SDK's error does not say: why the call was not made, or why another is of no use.
	cause error
	// knewKey means that the provider has had the key before, from another request than this try's.
	knewKey bool
}

type callID struct{ provider, step, operation string }

func (c Call) id() callID { return callID{c.Provider, c.Step, c.Operation} }

func newTally() *tally {
	return &tally{calls: make(map[callID]Entry), taken: make(map[callID][32]byte)}
}

// take reports whether a request is the run's first of its kind, or a retry. Otherwise it is a second call that equals the first.
// isNew means that the caller must leave the call unless it succeeds.
func (t *tally) take(call Call, request [32]byte) (allowed, isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	earlier, isTaken := t.taken[call.id()]
	if !isTaken {
		t.taken[call.id()] = request
	}
	return !isTaken || earlier != request, !isTaken
}

// leave makes the next equal request count as a retry.
func (t *tally) leave(call Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.taken, call.id())
}

// open records a try. request is the digest of its parameters, without the caller.
func (t *tally) open(call Call, request [32]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	made := t.calls[call.id()]
	made.Pending++
	made.Parameters = request
	t.calls[call.id()] = made
	t.last = reply{outcome: Unknown}
}

// hasOther reports whether this run has made the call with another request, so that the two may be different calls.
func (t *tally) hasOther(call Call, request [32]byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	made := t.calls[call.id()].Parameters
	return made != [32]byte{} && made != request
}

func (t *tally) close(call Call, said reply) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls[call.id()] = t.calls[call.id()].Close(said.outcome)
	t.last = said
	if !said.outcome.tookEffect() {
		delete(t.taken, call.id())
	}
}

// refuse records that the ledger refused a call. An earlier run's try may then have taken effect.
func (t *tally) refuse(call Call, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = reply{cause: err}
	if errors.Is(err, ErrWindowOver) || errors.Is(err, ErrParametersDiffer) {
		t.calls[call.id()] = t.calls[call.id()].Close(Unknown)
	}
}

// all reports whether holds is true of each call's fate.
func (t *tally) all(holds func(Outcome) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, made := range t.calls {
		if !holds(made.Fate()) {
			return false
		}
	}
	return true
}

// entries returns this run's calls of a step, by operation.
func (t *tally) entries(provider, step string) map[string]Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := make(map[string]Entry)
	for id, made := range t.calls {
		if id.provider == provider && id.step == step {
			found[id.operation] = made
		}
	}
	return found
}

func (t *tally) latest() reply {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last
}

// Called reports whether this run has made the given call, or had it refused with [ErrWindowOver] or
// [ErrParametersDiffer]. A settled outcome of the call also covers the tries of earlier runs with the same key.
func Called(ctx context.Context, provider, step, operation string) bool {
	found, ok := runFrom(ctx)
	if !ok {
		return false
	}
	found.tally.mu.Lock()
	defer found.tally.mu.Unlock()
	_, made := found.tally.calls[callID{provider, step, operation}]
	return made
}

// Unsettled reports whether a call of this run has an unknown outcome, or was refused because an earlier run's try
// may have taken effect. Other calls of earlier runs are known only to the ledger.
func Unsettled(ctx context.Context) bool {
	found, ok := runFrom(ctx)
	return ok && !found.tally.all(Outcome.Settled)
}
