package consumer_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestPayloadHash_IsTheSHA256OfThePayloadAlone(t *testing.T) {
	t.Parallel()
	key, err := consumer.PayloadHash().Key(message.NewMessage("any", []byte("x")))
	require.NoError(t, err)
	require.Equal(t, dedup.Key{Scope: dedup.Global, ID: "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"}, key)
	_, err = consumer.PayloadHash().Key(message.NewMessage("any", nil))
	require.ErrorIs(t, err, consumer.ErrNoKey)
}

func sentInMetadata(msg *message.Message) (time.Time, error) {
	return time.Parse(time.RFC3339Nano, msg.Metadata.Get("sent"))
}

// meter gets equal payloads under a window of an hour.
type meter struct {
	t     *testing.T
	of    consumer.Protector
	start time.Time // of a slice

	mu  sync.Mutex
	ran []time.Duration
}

func onMeters(t *testing.T, key consumer.Keyer, test func(*meter)) {
	t.Helper()
	for _, leased := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, st := &meter{t: t, start: time.Now().Truncate(time.Hour)}, memory.New()
			config := consumer.Config{Name: "meter", Key: key, Logger: slog.New(slog.DiscardHandler)}
			var err error
			if m.of, err = consumer.New(st, config); leased {
				m.of, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
			}
			require.NoError(t, err)
			test(m)
		})
	}
}

func (m *meter) deliver(after time.Duration) {
	sent := consumer.Delivery{Topic: "ticks", ID: "1", Payload: []byte("tick"), Metadata: map[string]string{"sent": m.start.Add(after).Format(time.RFC3339Nano)}}
	assert.NoError(m.t, client.Deliver(m.t.Context(), m.of, sent, func(context.Context) error {
		time.Sleep(time.Millisecond)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ran = append(m.ran, after)
		return nil
	}))
}

func TestPayloadDigest_CountsItsWindowFromTheFirstCopy(t *testing.T) {
	t.Parallel()
	const minute = time.Minute
	hourly := consumer.PayloadDigest("meter", time.Hour, sentInMetadata)
	for name, c := range map[string]struct{ sent, ran []time.Duration }{
		"a retry across the full hour":      {[]time.Duration{59 * minute, 61 * minute}, []time.Duration{59 * minute}},
		"the retry comes first":             {[]time.Duration{61 * minute, 59 * minute}, []time.Duration{61 * minute}},
		"a repeat at the window's end":      {[]time.Duration{10 * minute, 70*minute - 1, 70 * minute}, []time.Duration{10 * minute, 70 * minute}},
		"a duplicate begins no window":      {[]time.Duration{59 * minute, 61 * minute, 120 * minute, 122 * minute}, []time.Duration{59 * minute, 120 * minute}},
		"a repeat has a window of its own":  {[]time.Duration{minute, 119 * minute, 121 * minute}, []time.Duration{minute, 119 * minute}},
		"a redelivery after later messages": {[]time.Duration{59 * minute, 61 * minute, 119 * minute, 61 * minute, 59 * minute}, []time.Duration{59 * minute, 119 * minute}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, key := range []consumer.Keyer{hourly, consumer.FirstOf(consumer.Metadata("absent"), consumer.Join(consumer.MessageUUID(), consumer.InScope(consumer.KeyOf(global), hourly)))} {
				onMeters(t, key, func(m *meter) {
					for _, after := range c.sent {
						m.deliver(after)
					}
					require.Equal(m.t, c.ran, m.ran)
				})
			}
		})
	}
}

func global([]byte, map[string]string) (string, error) { return dedup.Global, nil }

// beginWindows reports whether the first copies are an hour apart, and each copy that was sent is within an hour of one.
func beginWindows(first, sent []time.Duration) bool {
	for i := 1; i < len(first); i++ {
		if first[i]-first[i-1] < time.Hour {
			return false
		}
	}
	return !slices.ContainsFunc(sent, func(at time.Duration) bool {
		return !slices.ContainsFunc(first, func(begin time.Duration) bool { return inWindow(begin, at) })
	})
}

func inWindow(begin, at time.Duration) bool { return (begin - at).Abs() < time.Hour }

// hasOneRunPerWindow reports whether any of the copies can have come first, so that one copy in the window of each has run.
func hasOneRunPerWindow(ran, sent []time.Duration) bool {
	for subset := range 1 << len(sent) {
		var first []time.Duration
		for i, at := range sent {
			if subset>>i&1 == 1 {
				first = append(first, at)
			}
		}
		if slices.EqualFunc(first, ran, inWindow) && beginWindows(first, sent) {
			return true
		}
	}
	return false
}

func TestPayloadDigest_RunsNoTwoCopiesWithinAWindowAndLosesNoOther(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(extent.Seed(t), 0))
	for round := range 60 {
		onMeters(t, consumer.PayloadDigest("meter", time.Hour, sentInMetadata), func(m *meter) {
			var copies sync.WaitGroup
			sent, isConcurrent := make([]time.Duration, 12), round%2 == 0
			for i := range sent {
				sent[i] = time.Duration(random.Int64N(int64(6 * time.Hour)))
				if copies.Go(func() { m.deliver(sent[i]) }); !isConcurrent {
					copies.Wait()
				}
			}
			copies.Wait()
			story := fmt.Sprint("sent ", sent, ", ran ", m.ran)
			slices.Sort(sent)
			slices.Sort(m.ran)
			if isConcurrent { // a later copy may overtake the first one, and run in its place
				require.True(m.t, hasOneRunPerWindow(m.ran, sent), story)
			} else {
				require.True(m.t, beginWindows(m.ran, sent), story)
			}
		})
	}
}

type recordTimeKey struct{}

func TestKey_FromTheSubscribersContextOutlastsDeferralAndRedrive(t *testing.T) {
	t.Parallel()
	recordTime := func(msg *message.Message) (time.Time, error) {
		at, _ := msg.Context().Value(recordTimeKey{}).(time.Time)
		return at, nil
	}
	for name, failure := range map[string]error{"deferred": errTax, "redriven": dedup.Permanent(io.EOF)} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRouted(t, nil)
				var err error
				r.Consumer, err = consumer.New(r.memory, consumer.Config{Name: "billing", Key: consumer.PayloadDigest("feed", time.Hour, recordTime)})
				require.NoError(t, err)
				from, err := r.Defer(r.partition, consumer.DeferConfig{OrderingKey: func(*message.Message) string { return "" }})
				require.NoError(t, err)
				runs := 0
				r.router.AddConsumerHandler("billing", "orders", from, func(msg *message.Message) error {
					assert.NotContains(t, msg.Metadata, "oncebox_kept_key")
					return putting("1", &runs, map[int]error{0: failure}[runs])(msg.Context())
				}).AddMiddleware(r.Middleware)
				post := message.NewMessageWithContext(context.WithValue(t.Context(), recordTimeKey{}, time.Now()), "1", []byte("post"))
				r.run(post)
				if name == "redriven" {
					_, err = r.memory.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: r.onlyLetter().ID, Who: "ann", Why: "mended"}})
					require.NoError(t, err)
				}
				time.Sleep(time.Minute)
				synctest.Wait()
				r.effects("1")
				r.send(post)
				require.Equal(t, 2, runs)
			})
		})
	}
}
