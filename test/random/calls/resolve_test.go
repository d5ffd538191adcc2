package calls_test

import (
	"context"
	"errors"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// truths returns what the manual's table of unknown outcomes allows for a record, by the provider's books. The list is empty if
// only `repeat`, or work by hand, is left.
func (h *history) truths(of *action, generation int, made []store.MadeCall) (verbs []store.Verb) {
	done := h.done(of)
	switch len(done) {
	case len(of.calls):
		return []store.Verb{store.ResolveCompleted}
	case 0:
		return []store.Verb{store.ResolveReopened, store.ResolveReopened, store.ResolveFailed}
	}
	succeeded := make(map[string]bool)
	for _, one := range made {
		if one.Generation == generation {
			succeeded[one.Step] = one.Fate() == provider.Completed || one.Fate() == provider.Replayed
		}
	}
	if slices.ContainsFunc(done, func(one call) bool { return !succeeded[one.name] }) {
		return nil
	}
	return []store.Verb{store.ResolveReopened, store.ResolveReopened, store.ResolveFailed}
}

// reconciler tells the truth, or that it does not know.
func (h *history) reconciler(actionOf func(key string) *action) consumer.ReconcilerFunc {
	return func(_ context.Context, pending consumer.Pending) (consumer.Finding, error) {
		verbs := h.truths(actionOf(pending.Key.ID), pending.Generation, pending.Calls)
		if len(verbs) == 0 || h.unlucky(8) {
			h.tell("  the reconciler does not know")
			return consumer.Finding{}, nil
		}
		verb := pick(h, verbs...)
		if !h.troubled() {
			verb = verbs[len(verbs)-1] // which ends it
		}
		h.tell("  the reconciler says: %s", verb)
		return map[store.Verb]consumer.Finding{
			store.ResolveCompleted: consumer.TookEffect(store.Answer{}, "has looked"),
			store.ResolveFailed:    consumer.FailedPermanently(store.Answer{}, "has looked"),
			store.ResolveReopened:  consumer.NothingHappened("has looked"),
		}[verb], nil
	}
}

func (h *history) unresolved() []store.Unresolved {
	open, err := h.store.Unresolved(h.Context(), h.name, 0, 0, 100)
	require.NoError(h, err)
	return open
}

// resolve is an operator at a record whose outcome is unknown.
func (h *history) resolve(one store.Unresolved, of *action) {
	verb := pick(h, append(h.truths(of, one.Record.Generation, one.Calls), store.ResolveRepeated)...)
	if !h.troubled() || h.oneIn(8) {
		h.tell("an operator makes the missing calls by hand")
		h.finishByHand(of)
		verb = store.ResolveCompleted
	}
	err := h.store.Resolve(h.Context(), store.Resolution{
		ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Verb: verb, Retention: forever, Who: "ada", Why: "has looked",
	}, nil)
	h.tell("an operator resolves the record: %s: %v", verb, err)
	if !errors.Is(err, store.ErrNotRepeatable) {
		require.NoError(h, err)
	}
}
