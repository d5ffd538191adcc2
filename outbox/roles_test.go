package outbox_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestRunAround_WarnsIfAWrapperHidesTheOperator(t *testing.T) {
	t.Parallel()
	logOf := func(st store.Outbox) string {
		var log strings.Builder
		relay, err := outbox.NewRelay(st, newMemorySink(), outbox.RelayConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		require.NoError(t, relay.RunAround(t.Context(), func(context.Context) error { return nil }))
		return log.String()
	}
	require.Empty(t, logOf(struct{ *memory.Store }{memory.New()}))
	log := logOf(struct{ store.Outbox }{memory.New()})
	require.Equal(t, 1, strings.Count(log, "\n"), log)
	require.Regexp(t, `level=WARN .*missing=store.Operator .*does not wait for the last messages.*a wrapper must pass`, log)
}

func TestRelay_RunMissesNoRoleBehindAWrapper(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	relay, err := outbox.NewRelay(struct{ store.Outbox }{memory.New()}, newMemorySink(), outbox.RelayConfig{
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, err)
	ended, end := context.WithCancel(t.Context())
	end()
	require.NoError(t, relay.Run(ended))
	require.Empty(t, log.String())
}

func TestNewRelay_RefusesAWrapperThatHidesThatTheSinkResumes(t *testing.T) {
	t.Parallel()
	refusalOf := func(sink outbox.Sink) error {
		_, err := outbox.NewRelay(memory.New(), sink, outbox.RelayConfig{})
		return err
	}
	type plain struct{ outbox.Sink }
	require.NoError(t, refusalOf(plain{newMemorySink()}))
	require.NoError(t, refusalOf(struct{ outbox.Resumer }{&roundSink{}}))
	require.ErrorContains(t, refusalOf(plain{&roundSink{}}), "pass Resume and Mark on")
}
