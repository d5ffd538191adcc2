package hygiene_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
)

// counted counts what is logged.
type counted struct {
	slog.Handler
	records *atomic.Int64
}

func (c counted) Handle(ctx context.Context, record slog.Record) error {
	c.records.Add(1)
	return c.Handler.Handle(ctx, record)
}

func TestOncebox_GivesNothingAway(t *testing.T) {
	t.Parallel()
	s := open(t)
	before, logged := slog.Default(), new(atomic.Int64)
	defer slog.SetDefault(before)
	slog.SetDefault(slog.New(counted{s.Logger().Handler(), logged})) // which all parts log to that are given none
	for _, part := range []struct {
		name string
		act  func(*testing.T)
	}{
		{"Messages", s.bill},
		{"Observing", s.observe},
		{"Forgotten", s.forget},
		{"Recovery", s.recover},
		{"LeaseLost", s.loseLease},
		{"Providers", s.pay},
		{"Answers", s.answer},
		{"Requests", s.guard},
		{"Webhooks", s.ingest},
		{"Outbox", s.append},
		{"Relay", s.relay},
		{"Sagas", s.sell},
		{"Deferral", s.putOff},
		{"Upkeep", s.keepUp},
		{"Commands", s.command},
	} {
		require.True(t, t.Run(part.name, part.act), "what follows needs what it leaves")
	}
	for _, kind := range []consumer.EventKind{
		consumer.EventClaimed, consumer.EventDuplicate, consumer.EventBusy, consumer.EventFailed, consumer.EventDead, consumer.EventUnavailable,
		consumer.EventReclaimed, consumer.EventLeaseLost, consumer.EventReconciled, consumer.EventAbandoned, consumer.EventFlooded, consumer.EventObserved,
		consumer.EventDeferred, consumer.EventStale,
	} {
		require.Positive(t, s.events[kind], "nothing was %s", kind)
	}
	s.measure(t)
	require.Greater(t, logged.Load(), int64(20))
	require.Empty(t, s.Leaks())
}
