package hygiene_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const patience = 3 * time.Minute

// sink answers by the topics of messages.
type sink map[string]func() error

func (s sink) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if answer := s[one.Topic]; answer != nil {
			return answer()
		}
		return nil
	})
}

// once returns an error the first time, and none later.
func once(err error) func() error {
	var asked atomic.Bool
	return func() error {
		if asked.Swap(true) {
			return nil
		}
		return err
	}
}

// relay publishes to a broker that takes, refuses, goes away, and knows a later owner.
func (s *shop) relay(t *testing.T) {
	var mu sync.Mutex
	told := make(map[outbox.EventKind]bool)
	away := func() error { // an outage that another bucket's success ends at once is not told
		mu.Lock()
		defer mu.Unlock()
		if told[outbox.EventOutage] {
			return nil
		}
		return outbox.ErrOutage
	}
	relay, err := outbox.NewRelay(s.store, sink{
		"refused": func() error { return errNoAccount },
		"dead":    func() error { return dedup.Permanent(errNoAccount) },
		"away":    away,
		"fenced":  once(outbox.ErrFenced),
	}, outbox.RelayConfig{
		Tracer: s.tracer.Tracer("shop"), PollMax: 10 * time.Millisecond,
		OnEvent: func(ctx context.Context, event outbox.Event) {
			mu.Lock()
			told[event.Kind] = true
			mu.Unlock()
			_ = s.Error("event of the relay", event.Err)
			s.metrics.Outbox(ctx, event)
		},
	})
	require.NoError(t, err)
	running, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error)
	go func() { ended <- relay.Run(running) }()
	defer func() { stop(); require.NoError(t, <-ended) }()
	send := func(topics ...string) {
		require.NoError(t, pgx.BeginFunc(t.Context(), s.db.Pool, func(tx pgx.Tx) error {
			for _, topic := range topics {
				if err := outbox.Append(t.Context(), s.store.Tx(tx), outbox.Message{
					Topic: topic, Key: s.Secret("ordering key"), Headers: map[string]string{"session": s.Secret("header")}, Payload: []byte(s.Secret("payload")),
				}); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	happens := func(kinds ...outbox.EventKind) {
		t.Helper()
		require.Eventually(t, func() bool {
			mu.Lock()
			defer mu.Unlock()
			for _, kind := range kinds {
				if !told[kind] {
					return false
				}
			}
			return true
		}, patience, time.Millisecond, "%v", kinds)
	}
	send("good")
	happens(outbox.EventPublished)
	send("away")
	happens(outbox.EventOutage, outbox.EventRecovered) // as long as there is no topic that takes nothing at all
	send("refused", "dead")
	happens(outbox.EventParked, outbox.EventDead)
	send("fenced")
	happens(outbox.EventFenced)

	lost, err := outbox.NewRelay(s.on(s.away()), sink{}, outbox.RelayConfig{OnEvent: func(_ context.Context, event outbox.Event) {
		_ = s.Error("event of the relay", event.Err)
		stop()
	}})
	require.NoError(t, err)
	require.NoError(t, lost.Run(running))
}

// append gives the outbox what it can't take.
func (s *shop) append(t *testing.T) {
	for _, wrong := range []outbox.Message{
		{Payload: []byte(s.Secret("payload"))},
		{Topic: "t", Key: s.Secret("ordering key") + "\x00"},
		{Topic: "t", ID: "1", Headers: map[string]string{"session": s.Secret("header") + "\xff"}},
		{Topic: "t", Delay: -1, Payload: []byte(s.Secret("payload"))},
		{Topic: "t", Payload: append([]byte(s.Secret("payload")), make([]byte, 2*store.DefaultMaxMessageBytes)...)},
	} {
		err := pgx.BeginFunc(t.Context(), s.db.Pool, func(tx pgx.Tx) error { return outbox.Append(t.Context(), s.store.Tx(tx), wrong) })
		require.ErrorIs(t, s.Error("Append", err), store.ErrMessage)
	}
	err := outbox.Append(t.Context(), s.store, outbox.Message{Topic: "t", Payload: []byte(s.Secret("payload"))})
	require.ErrorIs(t, s.Error("Append", err), store.ErrNoTx)
}
