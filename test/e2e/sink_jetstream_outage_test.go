package e2e_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/timers"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store/memory"
)

// timed knows since when a page is under way.
type timed struct {
	*sink.Sink
	since atomic.Pointer[time.Time]
}

func (s *timed) Publish(ctx context.Context, page outbox.Page) []error {
	now := time.Now()
	s.since.Store(&now)
	defer s.since.Store(nil)
	return s.Sink.Publish(ctx, page)
}

func TestJetStream_ARelayStopsAtOnceWhileTheServerIsAway(t *testing.T) {
	t.Parallel()
	timers.Beat(t, 12*time.Second, func() time.Duration { // half of the grace
		nats := startNATS(t)
		b := setupJetStreamSink(t, nats.url())
		nats.stop()
		require.Eventually(t, func() bool { return !b.conn.IsConnected() }, patience, time.Millisecond)
		st, to := memory.New(), &timed{Sink: b.to}
		commit(t, st, outbox.Message{Topic: b.name + ".a"})
		const grace = 25 * time.Second // a page waits longer for the connection
		var leased, released atomic.Int64
		relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{ShutdownGrace: grace, LeaseFor: 2 * grace, OnEvent: func(_ context.Context, e outbox.Event) {
			switch e.Kind {
			case outbox.EventLeased:
				leased.Add(1)
			case outbox.EventReleased:
				released.Add(1)
			}
		}})
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- relay.Run(ctx) }()
		require.Eventually(t, func() bool {
			since := to.since.Load()
			return since != nil && time.Since(*since) > time.Second
		}, patience, time.Millisecond, "no page waits for the connection")
		stop()
		began := time.Now()
		require.NoError(t, <-done)
		took := time.Since(began)
		require.Equal(t, leased.Load(), released.Load(), "buckets were not given back")
		return took
	})
}
