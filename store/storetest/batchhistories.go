package storetest

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// openBatch is a batch in a random history.
type openBatch struct {
	store.Batch
	claims []store.Claim
	next   []int // taken claims whose handlers have not run
	done   []dedup.ClaimID
}

// stepOfBatches does what stepOfUnits does, for the claims of a consumer together.
func (h *history) stepOfBatches() {
	h.t.Helper()
	if len(h.batches) == 0 || len(h.batches) < 2 && h.random.IntN(4) == 0 {
		h.beginBatch()
		return
	}
	at := h.random.IntN(len(h.batches))
	b := h.batches[at]
	switch action := h.random.IntN(10); {
	case action < 6 && len(b.next) > 0:
		h.handleNext(b)
		return
	case action < 8:
		for _, dropped := range b.next {
			b.Drop(dropped)
			h.model.rollback(b.claims[dropped].ID)
		}
		require.NoError(h.t, b.Commit(h.t.Context()))
		for _, id := range b.done {
			h.model.commit(id)
		}
	default:
		if len(b.next) > 0 && action == 8 {
			require.NoError(h.t, h.Abort(b.Context(h.t.Context(), b.next[0])))
			if _, err := b.Done(b.next[0]); err == nil {
				require.ErrorIs(h.t, b.Commit(h.t.Context()), store.ErrAborted)
			}
		}
		h.undo(b)
	}
	h.batches = slices.Delete(h.batches, at, at+1)
}

// beginBatch asks for some claims of a consumer, in any order.
func (h *history) beginBatch() {
	h.t.Helper()
	ofOne := len(h.claims) / 2 // consumers have as many each
	from := h.random.IntN(2) * ofOne
	b := &openBatch{claims: slices.Clone(h.claims[from : from+ofOne])}
	h.random.Shuffle(ofOne, func(i, j int) { b.claims[i], b.claims[j] = b.claims[j], b.claims[i] })
	b.claims = b.claims[:1+h.random.IntN(ofOne)]
	wanted := make([]dedup.Status, len(b.claims))
	for i, claim := range b.claims {
		if wanted[i] = h.model.begin(claim.ID); wanted[i] == "" {
			b.next = append(b.next, i)
		}
	}
	batch, held := h.ask(b.claims...)
	require.Equal(h.t, wanted, statuses(held))
	if len(b.next) == 0 {
		require.Nil(h.t, batch)
		return
	}
	b.Batch = batch
	h.batches = append(h.batches, b)
}

// handleNext runs the handler of the next claim.
func (h *history) handleNext(b *openBatch) {
	h.t.Helper()
	number := b.next[0]
	claim := b.claims[number].ID
	for range h.random.IntN(3) {
		value := h.value()
		require.NoError(h.t, h.Write(b.Context(h.t.Context(), number), value))
		h.model.write(claim, value)
	}
	_, err := b.Done(number)
	require.NoError(h.t, err)
	b.next, b.done = b.next[1:], append(b.done, claim)
}

// undo rolls a batch back.
func (h *history) undo(b *openBatch) {
	h.t.Helper()
	require.NoError(h.t, b.Rollback(h.t.Context()))
	for _, id := range b.done {
		h.model.rollback(id)
	}
	for _, number := range b.next {
		h.model.rollback(b.claims[number].ID)
	}
}

// batchUntilDone handles claims in batches, in which handlers fail at random, until each is finished.
func batchUntilDone(ctx context.Context, b bench, claims []store.Claim, random *rand.Rand) error {
	for len(claims) > 0 {
		claims = slices.Clone(claims)
		random.Shuffle(len(claims), func(i, j int) { claims[i], claims[j] = claims[j], claims[i] })
		batch, held, err := b.Inbox.(store.Batches).BeginBatch(ctx, claims)
		if err != nil {
			return err
		}
		if batch != nil {
			if err := handleBatch(ctx, b, batch, claims, held, random); err != nil {
				return err
			}
		}
		var left []store.Claim
		for i, one := range held {
			if one == nil || !one.Record.Status.Terminal() { // what was taken now is looked at again
				left = append(left, claims[i])
			}
		}
		claims = left
	}
	return nil
}

// handleBatch runs the handlers of what a batch has, up to one that fails, and commits or rolls back.
func handleBatch(ctx context.Context, b bench, batch store.Batch, claims []store.Claim, held []*store.Held, random *rand.Rand) error {
	done := 0
	for i := range claims {
		if held[i] != nil {
			continue
		}
		if done > 0 && random.IntN(4) == 0 {
			batch.Drop(i)
			continue
		}
		if err := b.Write(batch.Context(ctx, i), claims[i].ID.String()); err != nil {
			return err
		}
		switch random.IntN(12) {
		case 0:
			return batch.Rollback(ctx)
		case 1:
			if err := batch.Rollback(ctx); err != nil {
				return err
			}
			_, err := b.Inbox.Fail(ctx, failure(claims[i], dedup.ClassTransient))
			return err
		}
		if _, err := batch.Done(i); err != nil {
			return err
		}
		done++
	}
	return batch.Commit(ctx)
}
