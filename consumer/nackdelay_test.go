package consumer_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/store"
)

// paces are the delays of the same message until it is acked, by a broker that keeps it away itself, or by
// one that is nacked later.
func (b *bed) paces(failure error, subscribers time.Duration) (delays []time.Duration) {
	b.t.Helper()
	for {
		msg := order("1")
		var told *consumer.NackDelay
		if subscribers > 0 {
			told = consumer.WithNackDelay(msg)
		}
		began := time.Now()
		if err := b.handle(msg, failing(failure)); err == nil || len(delays) == 50 {
			return delays
		}
		delay := time.Since(began)
		if told != nil {
			delay = told.Or(subscribers)
			require.Equal(b.t, delay, told.Or(subscribers), "the same each time that it is asked")
			time.Sleep(delay)
		}
		delays = append(delays, delay)
	}
}

// near expects a delay that is up to a quarter less than each of these.
func near(t *testing.T, delays []time.Duration, seconds ...float64) {
	t.Helper()
	require.GreaterOrEqual(t, len(delays), len(seconds))
	for i, most := range seconds {
		require.LessOrEqual(t, delays[i].Seconds(), most, "%d: %v", i, delays)
		require.GreaterOrEqual(t, delays[i].Seconds(), most*0.75, "%d: %v", i, delays)
	}
}

func TestNackDelay_GrowsSoThatAMessageBridgesTwoMinutes(t *testing.T) {
	t.Parallel()
	for name, subscribers := range map[string]time.Duration{"nacked later": 0, "kept away by the broker": time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, func(config *consumer.Config) { config.NackDelay, config.MaxAttempts = 0, 0 })
				began := time.Now()
				delays := b.paces(errTax, subscribers)
				require.Len(t, delays, defaults.MaxAttempts-1)
				near(t, delays, 1, 2, 4, 8, 16, 30, 30, 30, 30)
				require.Greater(t, time.Since(began), 110*time.Second)
				require.Equal(t, time.Second, delays[0])
				require.NotEqual(t, delays[5:8], []time.Duration{delays[6], delays[7], delays[8]}, "they differ, so that a burst comes apart")
				b.dead(dedup.ClassExhausted)
			})
		})
	}
}

func TestNackDelay_GrowsFromWhatIsSet(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		configured, subscribers time.Duration
		want                    []float64
	}{
		"by the consumer":               {3 * time.Second, time.Second, []float64{3, 6, 12, 24, 30}},
		"by the subscriber":             {0, 5 * time.Second, []float64{5, 10, 20, 30, 30}},
		"longer than a message is held": {0, time.Minute, []float64{60, 60, 60, 60, 60}},
		"none":                          {-1, time.Second, []float64{0, 0, 0, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, func(config *consumer.Config) { config.NackDelay, config.MaxAttempts = one.configured, 6 })
				near(t, b.paces(errTax, one.subscribers), one.want...)
			})
		})
	}
}

func TestNackDelay_GrowsInAnOutageAlthoughNothingIsCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *consumer.Config) { config.NackDelay, config.StoreRetries = 0, -1 })
		away := dedup.NotNow(errors.New("the other database is away"))
		near(t, b.paces(away, 0), 1, 2, 4, 8, 16, 30, 30, 30)
		require.Empty(t, b.letters())
		b.acked(order("2"), bill)
		near(t, b.paces(away, 0), 1, 2, 4)
		b.acked(order("3"), bill)

		// Many that fail together are one outage.
		for range 20 {
			msg := order("4")
			told := consumer.WithNackDelay(msg)
			b.nacked(msg, func(*message.Message) ([]*message.Message, error) { return nil, away })
			require.Equal(t, time.Second, told.Or(time.Second))
		}
		// For the store itself there is the pause.
		b.acked(order("5"), bill)
		b.faulty.begins = []error{store.ErrUnavailable}
		began := time.Now()
		b.nacked(order("6"), bill)
		require.Equal(t, time.Second, time.Since(began))
	})
}
