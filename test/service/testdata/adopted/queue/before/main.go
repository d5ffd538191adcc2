// This command counts the orders of a queue, with a router on watermill-amqp.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	_ "github.com/jackc/pgx/v5/stdlib"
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

func main() {
	ctx, topic := context.Background(), os.Getenv("TOPIC")
	db := must(sql.Open("pgx", os.Getenv("DATABASE_URL")))
	subscriber := must(amqp.NewSubscriber(amqp.NewDurableQueueConfig(os.Getenv("ONCEBOX_AMQP_URL")), watermill.NopLogger{}))
	count := func(msg *message.Message) error {
		_, err := db.ExecContext(msg.Context(), `INSERT INTO effects SELECT 'count', $1::jsonb ->> 'id', ($1::jsonb ->> 'cents')::int`, string(msg.Payload))
		return err
	}

	router := message.NewDefaultRouter(nil)
	router.AddMiddleware(middleware.Retry{MaxRetries: 2}.Middleware)
	router.AddConsumerHandler("count", topic, subscriber, count)
	check(router.Run(ctx))
}
