// Command typed gives consumers their work in every way there is.
package main

import (
	"context"
	"time"

	"github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

var pool *pgxpool.Pool

type shop struct {
	bills, nights *consumer.Consumer
	cards         *consumer.Leased
}

func open(st *postgres.Store) (*shop, error) {
	s := new(shop)
	var err error
	if s.bills, err = consumer.New(st, consumer.Config{Name: "bills", Key: consumer.NoMessages()}); err != nil {
		return nil, err
	}
	if s.nights, err = consumer.New(st, consumer.Config{Name: "nights", Key: consumer.NoMessages()}); err != nil {
		return nil, err
	}
	s.cards, err = consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: "cards", Key: consumer.NoMessages()}, Recovery: consumer.SafeToRepeat(time.Hour),
	})
	return s, err
}

type order struct{ ID string }

func (s *shop) sell(ctx context.Context, o order) error {
	_, err := s.bills.Do(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, func(ctx context.Context) error { return insert(ctx, `INSERT INTO bill (id) VALUES ($1)`, o.ID) })
	if err != nil {
		return err
	}
	_, err = s.cards.Do(ctx, consumer.Request{Key: dedup.Key{Scope: "web", ID: o.ID}}, charge)
	return err
}

// charge charges a card.
func charge(context.Context) (store.Answer, error) { return store.Answer{}, nil }

func (s *shop) sleep(ctx context.Context) error {
	_, err := s.nights.RunOnce(ctx, "report", 24*time.Hour, report)
	return err
}

// tidy is the same on all machines.
func tidy(ctx context.Context, st *postgres.Store) error {
	job, err := jobs.New(st, jobs.Config{Name: "tidy", Do: sweep, Cron: "30 2 * * *", Recovery: dedup.SafeToRepeat})
	if err != nil {
		return err
	}
	return job.Run(ctx)
}

// sweep removes what nobody has bought.
func sweep(ctx context.Context, _ time.Time) error {
	_, err := pool.Exec(ctx, `DELETE FROM cart`)
	return err
}

// report counts what was sold.
func report(ctx context.Context) error { return insert(ctx, `INSERT INTO report DEFAULT VALUES`) }

func insert(ctx context.Context, statement string, args ...any) error {
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, statement, args...)
	return err
}

func commands(st *postgres.Store, router *message.Router) error {
	once, err := consumer.New(st, consumer.Config{Name: "commands", Key: consumer.Join(consumer.Metadata("shop"), consumer.JSONFields("order.id"))})
	if err != nil {
		return err
	}
	processor, err := cqrs.NewCommandProcessorWithConfig(router, cqrs.CommandProcessorConfig{
		GenerateSubscribeTopic: func(cqrs.CommandProcessorGenerateSubscribeTopicParams) (string, error) { return "commands", nil },
		SubscriberConstructor: func(cqrs.CommandProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return nats.NewSubscriber(nats.SubscriberConfig{}, nil)
		},
		OnHandle: once.HandleCommand,
	})
	if err != nil {
		return err
	}
	return processor.AddHandlers(cqrs.NewCommandHandler("pack", pack))
}

// handlers are given to a processor by a framework.
func handlers() []cqrs.CommandHandler {
	return []cqrs.CommandHandler{cqrs.NewCommandHandler("unpack", func(ctx context.Context, o *order) error {
		return insert(ctx, `INSERT INTO waste (id) VALUES ($1)`, o.ID)
	})}
}

// pack packs an order.
func pack(ctx context.Context, o *order) error {
	return insert(ctx, `INSERT INTO parcel (id) VALUES ($1)`, o.ID)
}

func chained(st *postgres.Store, router *message.Router, from message.Subscriber) error {
	once, err := consumer.New(st, consumer.Config{Name: "chained", Key: consumer.FirstOf(consumer.CloudEvent(), consumer.MessageUUID())})
	if err != nil {
		return err
	}
	chain, err := consumer.Chain(once, consumer.ChainConfig{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("chained", "letters", from, letter).AddMiddleware(chain...)
	wrapped := middleware.CorrelationID(once.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, letter(msg) }))
	router.AddHandler("wrapped", "cards", from, "told", nil, wrapped)
	return nil
}

// letter prints a letter.
func letter(msg *message.Message) error {
	_, err := pool.Exec(msg.Context(), `INSERT INTO letter DEFAULT VALUES`) // not where the claim is
	return err
}

func plain(router *message.Router, from message.Subscriber) {
	router.AddConsumerHandler("plain", "plain", from, func(msg *message.Message) error {
		_, err := pool.Exec(msg.Context(), `INSERT INTO plain DEFAULT VALUES`) // there is no claim
		return err
	})
}

func main() {}
