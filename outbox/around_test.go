package outbox_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func (b *bed) relay(grace time.Duration) *outbox.Relay {
	relay, err := outbox.NewRelay(b.st, b.sink, outbox.RelayConfig{ShutdownGrace: grace})
	require.NoError(b.t, err)
	return relay
}

func TestRunAround_PublishesWhatTheLastHandlerCommits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ctx, shutDown := context.WithCancel(t.Context())
	require.NoError(t, b.relay(patience).RunAround(ctx, func(ctx context.Context) error {
		b.append(text("a", "first"))
		b.published("first")
		shutDown()
		<-ctx.Done()
		b.append(text("a", "last"))
		return nil
	}))
	require.Equal(t, []string{"first", "last"}, b.sink.payloads())
}

func TestRunAround_DoesNotWaitForABrokerThatIsDown(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(store.Outgoing) error { return errors.New("connection refused") })
	failure := errors.New("router has failed")
	var log bytes.Buffer
	relay, err := outbox.NewRelay(b.st, b.sink, outbox.RelayConfig{ShutdownGrace: 100 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	require.ErrorIs(t, relay.RunAround(t.Context(), func(context.Context) error {
		b.append(text("a", "waits"))
		return failure
	}), failure)
	require.Contains(t, log.String(), "the rest waits for the next relay")
	require.Empty(t, b.sink.payloads())
}

func TestRunAround_EndsTheWorkWhenTheRelayFails(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(store.Outgoing) error { return outbox.ErrClosed })
	b.append(text("a", "waits"))
	require.ErrorIs(t, b.relay(time.Hour).RunAround(t.Context(), func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}), outbox.ErrClosed)
}
