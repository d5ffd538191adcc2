// Command settings has its settings in many places.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stripe/stripe-go/v84"

	"example.com/settings/billing"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("DSN"))
	if err != nil {
		log.Fatal(err)
	}
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		log.Fatal(err)
	}
	from, err := kafka.NewSubscriber(kafka.SubscriberConfig{}, nil)
	if err != nil {
		log.Fatal(err)
	}
	router := message.NewDefaultRouter(watermill.NopLogger{})
	service := billing.New(st, from, router)
	for name, handle := range map[string]message.NoPublishHandlerFunc{"invoices": invoice, "parcels": pack} {
		if err := service.Consume(name, handle); err != nil {
			log.Fatal(err)
		}
	}
	if err := errorOf(serve(st), sell(st), publish(st)); err != nil {
		log.Fatal(err)
	}
}

const insertInvoice = `INSERT INTO shop.invoice (order_id, cents) VALUES ($1, $2) ON CONFLICT DO NOTHING`

// invoice writes an invoice for each order. It sends nothing.
func invoice(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), insertInvoice, msg.Metadata.Get("order_id"), 100)
	return err
}

// pack is a handler.
func pack(*message.Message) error { return nil }

// accountOf returns the account that has signed in.
func accountOf(r *http.Request) (string, error) { return r.Header.Get("Account"), nil }

func serve(st *postgres.Store) error {
	guard, err := httpguard.New(st, httpguard.Config{
		Name:     "charges",
		Scope:    accountOf,
		Recovery: consumer.SafeToRepeat(23 * time.Hour),
		Fields:   []dedup.Field{{Name: "cents"}, {Name: "card"}},
		Answers:  consumer.AnswerConfig{Policy: consumer.KeepCode},
		Lease:    time.Minute,
	})
	if err != nil {
		return err
	}
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	shop := api{stripe.NewClient("", stripe.WithBackends(stripe.NewBackendsWithConfig(&stripe.BackendConfig{HTTPClient: &http.Client{Transport: transport}})))}
	http.Handle("POST /charges", guard.Middleware(http.HandlerFunc(shop.charge)))

	events, err := webhook.New(st, webhook.Config{Name: "github", Topic: "pushes", Sender: webhook.GitHub(os.Getenv("SECRET"))})
	if err != nil {
		return err
	}
	http.Handle("POST /webhooks/github", events)
	return http.ListenAndServe(os.Getenv("LISTEN"), nil)
}

type api struct{ stripe *stripe.Client }

// charge takes the money for a basket.
func (a api) charge(_ http.ResponseWriter, r *http.Request) {
	_, _ = a.stripe.V1PaymentIntents.Create(r.Context(), &stripe.PaymentIntentCreateParams{})
}

type basket struct{ ID string }

func sell(st *postgres.Store) error {
	mails, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: "mails", Key: consumer.NoMessages()}, Recovery: consumer.Abandon(),
	})
	if err != nil {
		return err
	}
	_, err = saga.New(st, saga.Definition[basket]{
		Name:        "baskets",
		Retention:   60 * 24 * time.Hour,
		Fingerprint: dedup.Schema{Fields: []dedup.Field{{Name: "items"}}},
		Steps: []saga.Step[basket]{
			{Name: "look", Do: saga.Local(look), NoCompensation: "it changes nothing"},
			{Name: "book", Do: saga.Local(book), Pivot: true, Retry: saga.Retry{MaxAttempts: 3}},
			{Name: "tell", Do: saga.Leased(mails, tell)},
		},
	})
	return err
}

func look(context.Context, *basket) error { return nil }

func book(ctx context.Context, b *basket) error {
	tx, err := postgres.SQLTxFrom(ctx)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "INSERT INTO "+os.Getenv("SCHEMA")+".booking (id) VALUES ($1)", b.ID)
	return err
}

// tell sends a mail about a basket.
func tell(ctx context.Context, _ *basket) error {
	_, err := http.Post("https://api.mailgun.net/v3/messages", "text/plain", nil)
	return err
}

func publish(st *postgres.Store) error {
	sink, err := jetstream.New(nil, jetstream.Config{})
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{})
	return errorOf(err, relay.Run(context.Background()), sweeper.Run(context.Background()))
}

func errorOf(all ...error) error { return all[0] }
