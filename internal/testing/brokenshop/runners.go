package brokenshop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// StartRelay starts the relay, and returns when it is alive.
func (s *Shop) StartRelay(ctx context.Context) error {
	relay, err := outbox.NewRelay(s.store, sink{s}, outbox.RelayConfig{PollMax: 100 * time.Millisecond, Logger: quiet})
	if err != nil {
		return err
	}
	s.stopRelay = s.start(ctx, relay.Run)
	return s.awaitRelays(ctx, 1)
}

// StopRelay returns when no relay is alive.
func (s *Shop) StopRelay(ctx context.Context) error {
	s.stopRelay()
	return s.awaitRelays(ctx, 0)
}

func (s *Shop) awaitRelays(ctx context.Context, alive int) error {
	return await.Until(ctx, pause, func() (bool, error) {
		state, err := s.store.State(ctx)
		return state.Relays == alive, err
	})
}

// sink is the shop's broker, which refuses refunds until the morning.
type sink struct{ *Shop }

func (s sink) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if one.Topic == "refunds"+s.config.Suffix {
			if err := s.fault("message of %d bytes exceeds the stream's limit", len(one.Payload)); err != nil {
				return err
			}
			s.Refunded.Add(1)
		}
		msg := message.NewMessage(one.ID, one.Payload)
		maps.Copy(msg.Metadata, one.Headers)
		return s.broker.Publish(one.Topic, msg)
	})
}

type purchase struct{ Address string }

// checkOut starts a runner, and sagas whose last step fails after their pivot.
func (s *Shop) checkOut(ctx context.Context) error {
	name, succeed := "checkout"+s.config.Suffix, saga.Local(func(context.Context, *purchase) error { return nil })
	checkout, err := saga.New(s.store, saga.Definition[purchase]{Name: name, Steps: []saga.Step[purchase]{
		{Name: "reserve", Do: succeed, Compensate: succeed},
		{Name: "charge", Do: succeed, Pivot: true},
		{Name: "confirm", Do: saga.Local(func(_ context.Context, p *purchase) error {
			err := s.fault("no label can be printed for %q", p.Address)
			if err == nil {
				s.Confirmed.Add(1)
			}
			return err
		})},
	}})
	if err != nil {
		return err
	}
	runner, err := saga.NewRunner(s.store, saga.RunnerConfig{Logger: quiet}, checkout)
	if err != nil {
		return err
	}
	s.start(ctx, runner.Run)
	for i := range s.config.Sagas {
		if _, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: fmt.Sprint("order-", i+1)}, purchase{Address + s.config.Suffix}); err != nil {
			return err
		}
	}
	return await.Until(ctx, pause, func() (bool, error) {
		if _, err := s.store.SagaRules(ctx, name, 1); errors.Is(err, store.ErrNoSagaRules) {
			return false, nil
		}
		last, err := s.store.ListSagas(ctx, name, store.SagasParked, s.config.Sagas-1, 1)
		return len(last) > 0, err
	})
}
