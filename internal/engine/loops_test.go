package engine_test

import (
	"context"
	"errors"
	"testing/synctest"
	"time"

	watermill "github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store/memory"
)

// openLoop gives a process one of the public entrances: the middleware, or a loop in front of a service.
func (p *process) openLoop() {
	var made consumer.Protector
	var err error
	deliver := func(ctx context.Context, sent consumer.Delivery, handle func(context.Context) error) error {
		return client.Deliver(ctx, made, sent, handle)
	}
	config := consumer.LeasedConfig{Lease: lease, Recovery: consumer.SafeToRepeat(window)}
	p.configure(&config.Config)
	switch p.way {
	case ownLoop:
		made, err = consumer.New(p.faulty, config.Config)
		require.NoError(p.t, err)
	case leasedLoop:
		made, err = consumer.NewLeased(p.faulty, config)
		require.NoError(p.t, err)
	default:
		feed := p.startService()
		deliver = func(ctx context.Context, one consumer.Delivery, _ func(context.Context) error) error {
			return feed.Deliver(ctx, p.config.Name, one)
		}
	}
	p.deliver = func(queue []*sent) int {
		one := queue[0]
		delivery := consumer.Delivery{Topic: topic, ID: one.ID, OrderingKey: p.message(one.ID).lane, Payload: one.Payload, Metadata: one.Metadata, Sent: one.stamp}
		ctx, cancel := context.WithTimeout(p.life, 2*faultLasts+10*handlerTimeout) // it would retry for ever
		defer cancel()
		if deliver(ctx, delivery, func(ctx context.Context) error { _, err := p.handle(ctx, one.ID); return err }) != nil {
			return 0
		}
		return 1
	}
}

func (p *process) configure(c *consumer.Config) {
	c.Name, c.Logger, c.Mode, c.Expired = p.config.Name, p.config.Logger, p.config.Mode, p.config.Expired
	c.Retention, c.HandlerTimeout, c.MaxAttempts, c.StoreRetries = retention, handlerTimeout, p.config.MaxAttempts, p.config.StoreRetries
	c.Wants = func(msg *watermill.Message) bool { return !errors.Is(p.message(msg.UUID).unread, engine.ErrUnwanted) }
	c.Key = consumer.KeyOf(func(payload []byte, _ map[string]string) (string, error) {
		m := p.message(string(payload))
		return m.key, m.unread
	})
	c.Fingerprint = func(msg *watermill.Message) (dedup.Fingerprint, error) {
		return fingerprintOf(p.message(msg.UUID).content), nil
	}
	c.Version = func(msg *watermill.Message) (string, int64, error) {
		if m := p.message(msg.UUID); m.version != 0 {
			return "price", m.version, nil
		}
		return "", 0, nil
	}
}

// startService runs a service that is fed by a loop. No fault befalls its start.
func (p *process) startService() *loop.Broker {
	feed := &loop.Broker{Horizon: retention / 2}
	s := oncebox.New(oncebox.On[*memory.Tx](p.faulty), oncebox.Config{Broker: feed, NoSignals: true, NoMetrics: true, Logger: p.config.Logger})
	oncebox.Handle(s, p.config.Name, topic, func(ctx context.Context, _ *memory.Tx, payload []byte) error {
		_, err := p.handle(ctx, string(payload))
		return err
	})
	s.Configure(func(c *oncebox.Settings) {
		p.configure(&c.Config)
		c.Wants, c.Defer.PollEvery = nil, 10*time.Second
	})
	p.starting.Store(true)
	defer p.starting.Store(false)
	p.others.Go(func() {
		if err := s.Run(p.life); p.life.Err() == nil {
			p.wrong("the service has stopped: %v", err)
		}
	})
	synctest.Wait()
	return feed
}
