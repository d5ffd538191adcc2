package dynamodb_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// searcher notes how far back the last takeover of each bucket has it search.
type searcher struct {
	*broker
	back [store.Buckets]time.Duration
}

func (*searcher) Mark(int) string { return "" }

func (s *searcher) Resume(_ context.Context, from outbox.Takeover) error {
	s.back[from.Bucket] = from.SavedAgo - from.Quiet
	return nil
}

func TestRunAround_HasTheSinkSearchBackToTheOldestWaitingMessage(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), &searcher{broker: newBroker()}
	relay, err := outbox.NewRelay(b.Store, to, outbox.RelayConfig{PollMax: time.Minute, ShutdownGrace: patience, Logger: quiet})
	require.NoError(t, err)
	short, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	call := func(kind metered.Work, hours float64, why string) {
		require.NoError(t, metered.RunAround(short, relay, kind, func(context.Context) error { b.send(note("a", "")); return nil }))
		require.InDelta(t, hours, to.back[note("a", "").Bucket()].Hours(), 0.02, why)
	}
	call(unknownWork, 0, "a new bucket")
	b.Advance(3 * time.Minute)
	requests, _ := b.cost(func() { call(unknownWork, 0, "a quiet bucket") })
	require.LessOrEqual(t, requests, 12)

	for _, kind := range []metered.Work{unknownWork, metered.Lasting} {
		b.Advance(5 * time.Hour)
		b.send(note("a", ""))
		b.relay()
		b.Advance(2 * time.Hour)
		call(kind, 2, "a killed owner may have published it")
	}

	b.Advance(5 * time.Hour)
	to.before = func(store.Outgoing) error { return errors.Join(outbox.ErrOutage, outbox.ErrTopicOutage) }
	call(unknownWork, 0, "a quiet bucket that a whole relay has left")
	b.Advance(time.Hour)
	call(unknownWork, 1, "a parked message may be published")
}

func TestRunAround_WaitsForItsEventBehindOneFromAClockThatIsAhead(t *testing.T) {
	t.Parallel()
	for _, kind := range []metered.Work{unknownWork, metered.Lasting} {
		b, to := open(t, dynamodb.Config{}), newBroker()
		ahead := b.another()
		ahead.Advance(time.Minute)
		ahead.send(note("a", "1"))
		ahead.relay()
		const grace = time.Second
		relay, err := outbox.NewRelay(b.Store, to, outbox.RelayConfig{ShutdownGrace: grace, Logger: quiet})
		require.NoError(t, err)
		b.send(note("a", "2"))
		began := time.Now()
		require.NoError(t, metered.RunAround(t.Context(), relay, kind, func(context.Context) error { return nil }))
		require.GreaterOrEqual(t, time.Since(began), grace)
	}
}

// unknownWork is what Relay.RunAround has.
const unknownWork metered.Work = 0

func keysIn(bucket, count int) (keys []string) {
	for i := 0; len(keys) < count; i++ {
		if key := fmt.Sprint(i); note(key, "").Bucket() == bucket {
			keys = append(keys, key)
		}
	}
	return keys
}

func TestRunAround_CountsAttemptsOnlyWhileOtherEventsGetThrough(t *testing.T) {
	t.Parallel()
	keys := keysIn(3, 3)
	for name, good := range map[string]string{"in their bucket": keys[2], "in another": keysIn(4, 1)[0]} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, to := open(t, dynamodb.Config{}), newBroker()
			var out atomic.Bool
			to.before = func(one store.Outgoing) error {
				if out.Load() || one.Key != good {
					return errors.New("refused")
				}
				return nil
			}
			call := func(events ...store.Message) (attempts, dead int) {
				b.Advance(10 * time.Second)
				b.callWith(outbox.RelayConfig{MaxAttempts: 2, ShutdownGrace: patience}, to, func() { b.send(events...) })
				parked, err := b.ListParked(t.Context(), 0, 10, false)
				require.NoError(t, err)
				for _, one := range parked {
					if attempts += one.Attempts; one.Dead {
						dead++
					}
				}
				return attempts, dead
			}
			call(note(keys[0], ""), note(keys[1], ""))
			attempts, _ := call(note(good, ""))
			require.Len(t, to.of(good), 1)
			require.Equal(t, 2, attempts)

			out.Store(true)
			for range 2 {
				attempts, _ = call(note(good, ""))
				require.Equal(t, 2, attempts, "an outage uses up none")
			}
			out.Store(false)
			_, dead := call(note(good, ""))
			require.Len(t, to.of(good), 4)
			require.Equal(t, 2, dead)
		})
	}
}

func TestRunAround_TakesABucketWhoseLeaseEndsWhileItWaits(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	b.call(to, note("a", "1"))
	b.another().relay()
	requests := func() (all int) {
		for _, count := range b.wire.Counts() {
			all += count
		}
		return all
	}
	var advancing sync.WaitGroup
	defer advancing.Wait()
	b.callWith(outbox.RelayConfig{ShutdownGrace: patience}, to, func() {
		b.send(note("a", "2"))
		before := requests()
		advancing.Go(func() { // its first try takes fewer requests than a whole call
			assert.Eventually(t, func() bool { return requests() > before+12 }, patience, time.Millisecond)
			b.Advance(2 * time.Hour)
		})
	})
	require.Equal(t, []string{"1", "2"}, to.of("a"))
}

// silent is a broker that never answers.
type silent struct{}

func (silent) Publish(ctx context.Context, page outbox.Page) []error {
	<-ctx.Done()
	return slices.Repeat([]error{outbox.ErrOutage}, len(page.Messages))
}

func TestRunAround_LeavesItsEventToTheNextCallIfTheBrokerNeverAnswers(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	relay, err := outbox.NewRelay(b.Store, silent{}, outbox.RelayConfig{ShutdownGrace: time.Second, LeaseFor: time.Hour, Logger: quiet})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	require.NoError(t, relay.RunAround(ctx, func(context.Context) error { b.send(note("a", "1")); return nil }))
	require.NoError(t, ctx.Err())
	b.Advance(2 * time.Hour)
	b.call(to, note("a", "2"))
	require.Equal(t, []string{"1", "2"}, to.of("a"))
}
