package oncebox_test

import (
	"context"
	"log"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

// A handler on the program's own router becomes a consumer of the service.
func ExampleService_Middleware() {
	var (
		pool *pgxpool.Pool
		sub  message.Subscriber
	)
	ctx, router, broker := context.Background(), message.NewDefaultRouter(nil), sqlqueue.Broker{}

	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{Broker: broker, Migrate: true})
	db := oncebox.Joined(s) // has the pool's query methods; give it to your handlers and repositories
	bill := func(msg *message.Message) ([]*message.Message, error) {
		_, err := db.Exec(msg.Context(), `INSERT INTO invoice VALUES ($1)`, msg.Payload)
		return []*message.Message{message.NewMessage("", msg.Payload)}, err
	}
	router.AddHandler("billing", "orders", s.Subscriber("billing", sub), "invoices", s.Publisher(), bill).
		AddMiddleware(s.Middleware("billing", consumer.MessageUUID()))
	s.Route(router)
	s.Configure(func(c *oncebox.Settings) {
		c.Outbox.Key = func(_ string, event *message.Message) string { return event.Metadata.Get("account") }
	})
	log.Print(s.Run(ctx)) // in place of router.Run
}

// Each handler of a processor becomes a consumer of its name.
func ExampleProcessor() {
	var config cqrs.EventProcessorConfig
	router, s := message.NewDefaultRouter(nil), oncebox.New(oncebox.Postgres("postgres:///shop"), oncebox.Config{Broker: sqlqueue.Broker{}})

	events, err := cqrs.NewEventProcessorWithConfig(router, oncebox.Processor(s, config))
	if err != nil {
		log.Fatal(err)
	}
	type OrderPlaced struct {
		OrderID string `once:"key"`
	}
	if err := events.AddHandlers(cqrs.NewEventHandler("billing", func(context.Context, *OrderPlaced) error { return nil })); err != nil {
		log.Fatal(err)
	}
	s.Route(router)
	log.Print(s.Run(context.Background()))
}
