package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestStartChains_AKeyHasOneMessageUnderWayAndStopsAtItsFirstFailure(t *testing.T) {
	t.Parallel()
	refused := errors.New("refused")
	const inFlight, count = 3, 200
	messages := make([]store.Outgoing, count)
	random := rand.New(rand.NewPCG(extent.Seed(t), 0))
	for i := range messages {
		messages[i].Number = int64(i)
		if i%7 != 0 { // the others have no key, and stand for themselves
			messages[i].Key = fmt.Sprint(random.IntN(20))
		}
	}
	var (
		mu      sync.Mutex // guards open
		open    = make(map[int64]bool)
		answers sync.WaitGroup
	)
	results := outbox.StartChains(t.Context(), messages, inFlight, func(one store.Outgoing, answer func(error)) {
		mu.Lock()
		defer mu.Unlock()
		for number := range open {
			require.True(t, one.Key == "" || messages[number].Key != one.Key, "%d is sent while %d is under way", one.Number, number)
		}
		open[one.Number] = true
		require.LessOrEqual(t, len(open), inFlight)
		answers.Go(func() {
			mu.Lock()
			delete(open, one.Number)
			mu.Unlock()
			if one.Number%11 == 0 {
				answer(refused)
				return
			}
			answer(nil)
		})
	})
	answers.Wait()
	failed := make(map[string]bool)
	for i, err := range results {
		key := messages[i].Key
		switch {
		case failed[key]:
			require.ErrorIs(t, err, outbox.ErrNotTried)
		case i%11 == 0:
			require.ErrorIs(t, err, refused)
			failed[key] = key != ""
		default:
			require.NoError(t, err)
		}
	}
}

func TestStartChains_EndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	lost := errors.New("lease is lost")
	messages := make([]store.Outgoing, 4)
	messages[1].Key, messages[2].Key = "a", "a"
	var late func(error)
	results := outbox.StartChains(ctx, messages, 2, func(one store.Outgoing, answer func(error)) {
		if one.Key == "" {
			answer(nil)
			return
		}
		late = answer
		cancel(lost)
	})
	late(nil) // nobody hears it
	require.NoError(t, results[0])
	require.ErrorIs(t, results[1], lost)
	require.ErrorIs(t, results[2], outbox.ErrNotTried)
}
