// This command books orders and announces them, with package cqrs on watermill-sql.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmsql "github.com/ThreeDotsLabs/watermill-sql/v3/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

type (
	Placed struct {
		ID    string `json:"id"`
		Cents int    `json:"cents"`
	}
	Booked Placed
)

func main() {
	ctx, topic := context.Background(), os.Getenv("TOPIC")
	pool := must(pgxpool.New(ctx, os.Getenv("DATABASE_URL")))
	var tables *sql.DB = stdlib.OpenDBFromPool(pool)
	db := pool
	publisher := must(wmsql.NewPublisher(tables, wmsql.PublisherConfig{SchemaAdapter: wmsql.DefaultPostgreSQLSchema{}}, nil))
	marshaler := cqrs.JSONMarshaler{GenerateName: cqrs.StructName}
	bus := must(cqrs.NewEventBusWithConfig(publisher, cqrs.EventBusConfig{
		Marshaler: marshaler, GeneratePublishTopic: func(cqrs.GenerateEventPublishTopicParams) (string, error) { return topic + "_events", nil },
	}))
	config := cqrs.EventProcessorConfig{
		Marshaler:              marshaler,
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return topic, nil },
		SubscriberConstructor: func(params cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return wmsql.NewSubscriber(tables, wmsql.SubscriberConfig{
				ConsumerGroup: params.HandlerName, PollInterval: 50 * time.Millisecond, InitializeSchema: true,
				SchemaAdapter: wmsql.DefaultPostgreSQLSchema{}, OffsetsAdapter: wmsql.DefaultPostgreSQLOffsetsAdapter{},
			}, watermill.NopLogger{})
		},
	}

	router := message.NewDefaultRouter(nil)
	processor := must(cqrs.NewEventProcessorWithConfig(router, config))
	check(processor.AddHandlers(cqrs.NewEventHandler("count", func(ctx context.Context, order *Placed) error {
		if _, err := db.Exec(ctx, `INSERT INTO effects VALUES ('count', $1, $2)`, order.ID, order.Cents); err != nil {
			return err
		}
		return bus.Publish(ctx, Booked(*order))
	})))
	check(router.Run(ctx))
}
