package loop_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
)

// stalled starts a consumer whose messages are keyed by their IDs, and whose handler waits until release. duplicates counts its skips.
func (b *bed) stalled() (release func(), duplicates *int) {
	released := make(chan struct{})
	duplicates = new(int)
	b.start(b.service("billing", func(_ context.Context, payload string) error {
		<-released
		return b.bill(strings.TrimSpace(payload))
	}, func(c *oncebox.Settings) {
		c.Key, c.HandlerTimeout = consumer.MessageUUID(), time.Hour
		c.OnEvent = func(_ context.Context, event consumer.Event) {
			b.mu.Lock()
			defer b.mu.Unlock()
			if event.Kind == consumer.EventDuplicate {
				*duplicates++
			}
		}
	}))
	return func() { close(released); synctest.Wait() }, duplicates
}

func (b *bed) giveUpOn(delivery consumer.Delivery) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Second)
	defer cancel()
	require.ErrorIs(b.t, b.feed.Deliver(ctx, "billing", delivery), context.DeadlineExceeded)
}

func TestDeliver_ARepeatedCallJoinsTheOneThatWaits(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		release, duplicates := b.stalled()
		delivery := consumer.Delivery{ID: "m1", OrderingKey: "ann", Payload: []byte("o1"), Sent: time.Now()}
		for n := range 100 {
			delivery.Metadata = map[string]string{"nats_delivered": fmt.Sprint(n + 1)}
			b.giveUpOn(delivery)
		}
		first, second := b.call(t.Context(), "billing", delivery), b.call(t.Context(), "billing", delivery)
		require.Empty(t, first)
		release()
		require.NoError(t, <-first)
		require.NoError(t, <-second)
		require.Equal(t, []string{"o1"}, b.bills())
		require.Zero(t, *duplicates)

		require.NoError(t, b.feed.Deliver(t.Context(), "billing", delivery))
		require.Equal(t, 1, *duplicates, "a finished call is forgotten")
	})
}

func TestDeliver_ACallThatDiffersJoinsNoOther(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*consumer.Delivery){
		"ID":           func(d *consumer.Delivery) { d.ID = "m2" },
		"payload":      func(d *consumer.Delivery) { d.Payload = []byte("o2") },
		"ordering key": func(d *consumer.Delivery) { d.OrderingKey = "bob" },
		"timestamp":    func(d *consumer.Delivery) { d.Sent = d.Sent.Add(time.Nanosecond) },
		"metadata":     func(d *consumer.Delivery) { d.Metadata = map[string]string{"kafka_offset": "2"} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulated(t, func(t *testing.T, b *bed) {
				release, duplicates := b.stalled()
				delivery := consumer.Delivery{ID: "m1", OrderingKey: "ann", Payload: []byte("o1"), Sent: time.Now(), Metadata: map[string]string{"kafka_offset": "1"}}
				b.giveUpOn(delivery)
				change(&delivery)
				second := b.call(t.Context(), "billing", delivery)
				release()
				require.NoError(t, <-second)
				synctest.Wait()
				require.Equal(t, 2, len(b.bills())+len(b.letters())+*duplicates, "each has its own outcome")
			})
		})
	}
}

func TestDeliver_KeepsAtMost32MiBOfCallsThatHaveGivenUp(t *testing.T) {
	t.Parallel()
	simulated(t, func(t *testing.T, b *bed) {
		release, _ := b.stalled()
		large := func(n, size int) consumer.Delivery {
			return consumer.Delivery{ID: fmt.Sprint(n), OrderingKey: "ann", Payload: fmt.Appendf(nil, "%d%s", n, strings.Repeat(" ", size))}
		}
		var taken []string
		for n := range 40 {
			if b.giveUpOn(large(n, 1<<20)); n < 32 {
				taken = append(taken, fmt.Sprint(n))
			}
		}
		larger := b.call(t.Context(), "billing", large(40, 33<<20))
		release()
		require.NoError(t, <-larger)
		require.Equal(t, append(taken, "40"), b.bills())
	})
}
