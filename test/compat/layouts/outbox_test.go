package layouts_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// sink takes all messages but those of the ordering key that it refuses.
type sink struct {
	t       assert.TestingT
	refuses string
	mu      sync.Mutex          // guards taken
	taken   map[string][]string // IDs by ordering key; a redriven message, which has none, by its ID
}

func (s *sink) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(outgoing store.Outgoing) error {
		if outgoing.Key == "" {
			outgoing.Key = outgoing.ID
		}
		if outgoing.Key == s.refuses {
			return dedup.Permanent(errors.New("is refused"))
		}
		assert.Equal(s.t, "orders", outgoing.Topic)
		assert.Equal(s.t, payload, outgoing.Payload)
		assert.Subset(s.t, outgoing.Headers, metadata)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.taken[outgoing.Key] = append(s.taken[outgoing.Key], outgoing.ID)
		return nil
	})
}

// relay publishes until the sink has what is wanted, and so many messages are parked.
func (s shop) relay(st transactional, refuses string, want map[string][]string, parked int) {
	to := &sink{t: s, refuses: refuses, taken: make(map[string][]string)}
	// A relay publishes again if a slow store lets its lease expire. Its log then says so.
	logger := slog.New(slog.NewTextHandler(s.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{ShutdownGrace: patience, LeaseFor: patience / 2, Logger: logger})
	require.NoError(s, err)
	s.runUntil(relay.Run, func(t *assert.CollectT) {
		to.mu.Lock()
		defer to.mu.Unlock()
		require.Equal(t, want, to.taken)
		listed, err := st.ListParked(s.Context(), 0, 10, false)
		require.NoError(t, err)
		require.Len(t, listed, parked)
		if s.isRelease { // a release that is stopped while it saves its progress publishes that page again; this tree must not
			state, err := st.State(s.Context())
			require.NoError(t, err)
			for _, bucket := range state.Buckets {
				require.Zero(t, bucket.Oldest)
			}
		}
	})
	require.Equal(s, want, to.taken)
}

func (s shop) send(st transactional, key, id string, delay time.Duration) {
	s.commit(id, func(ctx context.Context) error {
		return st.Append(ctx, store.Message{ID: id, Topic: "orders", Key: key, LockKey: delay == 0, Headers: metadata, Payload: payload, Delay: delay})
	})
}

func (s shop) writeOutbox(st transactional) {
	s.send(st, "flowing", "published", 0)
	s.send(st, "blocked", "dead", 0)
	s.send(st, "blocked", "parked", 0)
	s.relay(st, "blocked", map[string][]string{"flowing": {"published"}}, 2)
	s.send(st, "blocked", "behind", 0)
	s.send(st, "flowing", "first", 0)
	s.send(st, "flowing", "second", 0)
	s.send(st, "delayed", "due", time.Millisecond)
	s.send(st, "delayed", "tomorrow", 24*time.Hour)
}
