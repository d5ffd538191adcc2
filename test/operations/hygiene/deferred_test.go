package hygiene_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// putOff leaves a deferred message, a key that a dead letter holds, and a message behind each. One message is stale.
func (s *shop) putOff(t *testing.T) {
	config, entity := s.settings("shipping"), s.Secret("entity")
	config.NackDelay = time.Hour
	config.Version = func(msg *message.Message) (string, int64, error) {
		return entity, int64(len(msg.Metadata.Get("version"))), nil
	}
	shipping, err := consumer.New(s.store, config)
	require.NoError(t, err)
	c := &counter{shop: s, messages: make(chan *message.Message)}
	sub, err := shipping.Defer(c, consumer.DeferConfig{
		OnDead: consumer.HoldKey, OrderingKey: func(msg *message.Message) string { return msg.Metadata.Get("customer") },
	})
	require.NoError(t, err)
	router, err := message.NewRouter(message.RouterConfig{}, s.Watermill())
	require.NoError(t, err)
	router.AddConsumerHandler("shipping", "parcels", sub, func(msg *message.Message) error {
		do, _ := msg.Context().Value(workKey{}).(work)
		_, err := do(msg)
		return err
	}).AddMiddleware(shipping.Middleware)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Error("router", router.Run(context.WithoutCancel(t.Context()))) })
	defer running.Wait()
	defer func() { _ = s.Error("router", router.Close()) }()
	<-router.Running()

	for _, failure := range []error{errNoAccount, dedup.Permanent(errNoAccount)} {
		customer := s.Secret("ordering key")
		for range 2 {
			msg := s.order()
			msg.Metadata.Set("customer", customer)
			require.True(t, c.acks(msg, returning(failure)))
		}
	}
	newer := s.order()
	newer.Metadata.Set("version", "II")
	require.True(t, c.acks(newer, returning(nil)))
	require.True(t, c.acks(s.order(), returning(nil)))
}
