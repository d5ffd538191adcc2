// Package billing is set up by the program.
package billing

import (
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"example.com/settings/internal/times"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// Service has what all consumers need.
type Service struct {
	base
	Router *message.Router
}

type base struct {
	store *postgres.Store
	from  message.Subscriber
}

// New returns a service.
func New(st *postgres.Store, from message.Subscriber, router *message.Router) *Service {
	return &Service{base{st, from}, router}
}

// topic is the name of a queue on this system.
func (b base) topic(name string) string { return "shop." + name }

// Consume adds a handler, once for each order.
func (s *Service) Consume(name string, handle message.NoPublishHandlerFunc) error {
	config := consumer.Config{Name: name, Key: consumer.InScope(consumer.Metadata("tenant_id"), consumer.Metadata("order_id"))}
	config.Retention = times.Retention
	config.Horizon, _ = time.ParseDuration(os.Getenv("HORIZON"))
	if os.Getenv("TIMEOUT") != "" {
		config.HandlerTimeout, _ = time.ParseDuration(os.Getenv("TIMEOUT"))
	}
	once, err := consumer.New(s.store, config)
	if err != nil {
		return err
	}
	s.Router.AddConsumerHandler(name, s.topic(name), s.from, handle).AddMiddleware(once.Middleware)
	return nil
}

// Watch counts what comes twice, and lets it pass.
func (s *Service) Watch() error {
	watched, err := consumer.New(s.store, consumer.Config{
		Name: "watched", Key: consumer.MessageUUID(), Mode: dedup.Observe, HandlerTimeout: time.Minute,
	})
	if err != nil {
		return err
	}
	s.Router.AddMiddleware(watched.Middleware)
	return nil
}
