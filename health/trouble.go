package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Kind classifies a [Trouble]. Besides the constants, the rules of `oncebox stuck` on jobs, deferred and parked messages
// and slow consumers are kinds, under the names that docs/operations.md gives them, such as "job_hanging".
type Kind string

// The kinds of trouble. The first two always make a process unready.
const (
	// StoreUnavailable: the store does not answer in time.
	StoreUnavailable Kind = "store_unavailable"
	// StoreUnusable: the store answers with an error, as when its tables are missing or older than this
	// release: run oncebox migrate up.
	StoreUnusable Kind = "store_unusable"
	// StateUnknown: the store is usable, but its state could not be read in time.
	StateUnknown Kind = "state_unknown"
	// OutboxBehind: the oldest message of the outbox has waited for too long.
	OutboxBehind Kind = "outbox_behind"
	// NoRelay: messages are waiting in the outbox, and no relay is running.
	NoRelay Kind = "no_relay"
	// OutboxDead: dead messages in the outbox are blocking their ordering keys.
	OutboxDead Kind = "outbox_dead"
	// OutcomesUnknown: effects outside the database have an unknown outcome.
	OutcomesUnknown Kind = "outcomes_unknown"
	// NotSwept: a part of the store has not been swept for too long, and is growing.
	NotSwept Kind = "not_swept"
	// DeadLetters: a consumer has recently dead-lettered messages.
	DeadLetters Kind = "dead_letters"
	// SagasParked: instances of a saga need an operator.
	SagasParked Kind = "sagas_parked"
	// SagasWaiting: saga instances are overdue, because no runner has their version or there are too few runners.
	SagasWaiting Kind = "sagas_waiting"
	// LongTransaction: an open transaction keeps clean-up from freeing space.
	LongTransaction Kind = "long_transaction"
)

var kinds = []Kind{StoreUnavailable, StoreUnusable, StateUnknown, OutboxBehind, NoRelay, OutboxDead, OutcomesUnknown, NotSwept, DeadLetters, SagasParked, SagasWaiting, LongTransaction}

// ruled are the kinds that are taken as they are from the rules of `oncebox stuck`. [Config] has thresholds for the others.
var ruled = func() (kinds []Kind) {
	own := []triage.Kind{
		triage.UnknownOutcomes, triage.ParkedSagas, triage.UntakenSagas, triage.DeadMessages, triage.DeadLetters,
		triage.NoRelay, triage.SlowOutbox, triage.Unswept, triage.LongTransaction,
	}
	for _, rule := range triage.Rules {
		if !slices.Contains(own, rule.Kind) {
			kinds = append(kinds, Kind(rule.Kind))
		}
	}
	return kinds
}()

// Trouble is a problem that needs an operator's attention.
type Trouble struct {
	// Kind classifies the problem.
	Kind Kind `json:"kind"`
	// Of names the affected consumer, saga or part of the store, if any.
	Of string `json:"of,omitempty"`
	// Detail is a human-readable description.
	Detail string `json:"detail,omitempty"`
}

// ask probes the store by reading one of its tables, and returns "" if it is usable.
func (h *Health) ask(ctx context.Context) Kind {
	err := h.probe(ctx)
	h.unused.Log(ctx, h.config.Logger, err, "not ready: the store can't be used", "ready again: the store can be used")
	if err == nil {
		return ""
	}
	if errors.Is(err, store.ErrUnavailable) || ctx.Err() != nil {
		return StoreUnavailable
	}
	return StoreUnusable
}

// busyFor is how long a store is assumed healthy while its pool is exhausted and it cannot open an extra connection.
const busyFor = time.Minute

// probe asks the store. A process must not be taken out of service for being busy.
func (h *Health) probe(ctx context.Context) error {
	if h.roles.Probing != nil {
		return h.roles.Probing.Probe(ctx)
	}
	_, err := h.store.Reports(ctx, 1)
	if err == nil {
		h.wellAt = time.Now()
		return nil
	}
	if ctx.Err() != nil && h.roles.AllInUse() > 0 && time.Since(h.wellAt) < busyFor {
		return nil
	}
	return err
}

// look returns the troubles of a usable store.
func (h *Health) look(ctx context.Context) []Trouble {
	facts, err := triage.Gather(ctx, h.roles, store.ReportsCurrent)
	h.silent.Log(ctx, h.config.Logger, err, "store's state can't be read", "store's state can be read again")
	if err != nil {
		return []Trouble{{Kind: StateUnknown}}
	}
	view, found := facts.Whole, h.ofOutbox(facts.Outbox)
	found = append(found, h.ofSweeper(view)...)
	for _, one := range view.Consumers {
		found = append(found, h.ofConsumer(view.Now, one)...)
	}
	if over(view.OldestTransaction, h.config.TransactionAge) {
		found = append(found, Trouble{LongTransaction, "", fmt.Sprintf("open for %v", rounded(view.OldestTransaction))})
	}
	for _, need := range facts.Needs() {
		if slices.Contains(ruled, Kind(need.Kind)) {
			found = append(found, Trouble{Kind(need.Kind), need.Whose, need.What})
		}
	}
	return found
}

// over reports whether an age exceeds its limit, if there is one.
func over(age, limit time.Duration) bool { return limit >= 0 && age > limit }

func rounded(age time.Duration) time.Duration { return age.Round(time.Second) }

func (h *Health) ofOutbox(state store.OutboxState) (found []Trouble) {
	oldest := state.Oldest()
	if over(oldest, h.config.OutboxAge) {
		found = append(found, Trouble{OutboxBehind, "", fmt.Sprintf("the oldest message has waited for %v", rounded(oldest))})
	}
	if state.Relays == 0 && oldest > 0 {
		found = append(found, Trouble{NoRelay, "", "messages are waiting, and no relay is running"})
	}
	if state.Dead > 0 {
		found = append(found, Trouble{OutboxDead, "", fmt.Sprintf("%d dead", state.Dead)})
	}
	return found
}

// ofSweeper reports overdue sweeps. A part that was never swept is timed from the first consumer's registration.
func (h *Health) ofSweeper(view store.Overview) (found []Trouble) {
	if len(view.Consumers) == 0 {
		return nil
	}
	first := view.Now
	for _, one := range view.Consumers {
		if one.Since.Before(first) {
			first = one.Since
		}
	}
	for _, one := range view.Sweeps {
		switch {
		case one.DoneAt.IsZero() && over(view.Now.Sub(first), h.config.SweepAge):
			found = append(found, Trouble{NotSwept, string(one.Part), "never swept"})
		case !one.DoneAt.IsZero() && over(view.Now.Sub(one.DoneAt), h.config.SweepAge):
			found = append(found, Trouble{NotSwept, string(one.Part), fmt.Sprintf("last swept %v ago", rounded(view.Now.Sub(one.DoneAt)))})
		}
	}
	return found
}

func (h *Health) ofConsumer(now time.Time, one store.ConsumerState) (found []Trouble) {
	if unknown := one.Stuck + one.Unresolved; unknown > 0 && !one.Shadow {
		found = append(found, Trouble{OutcomesUnknown, one.Name, fmt.Sprint(unknown)})
	}
	if !one.LetterAt.IsZero() && now.Sub(one.LetterAt) <= h.config.LetterAge {
		found = append(found, Trouble{DeadLetters, one.Name, fmt.Sprintf("%d, the latest %v ago", one.Letters, rounded(now.Sub(one.LetterAt)))})
	}
	if !one.ParkedAt.IsZero() && over(now.Sub(one.ParkedAt), h.config.ParkedAge) {
		found = append(found, Trouble{SagasParked, one.Name, fmt.Sprintf("%d, the first for %v", one.Parked, rounded(now.Sub(one.ParkedAt)))})
	}
	if !one.DueAt.IsZero() && over(now.Sub(one.DueAt), h.config.DueAge) {
		found = append(found, Trouble{SagasWaiting, one.Name, fmt.Sprintf("%d, the first for %v: no runner takes them", one.Due, rounded(now.Sub(one.DueAt)))})
	}
	return found
}
