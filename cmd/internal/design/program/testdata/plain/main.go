// Command plain protects nothing.
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"net/smtp"
	"time"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/go-chi/chi/v5"
	"github.com/go-co-op/gocron/v2"
	"github.com/labstack/echo/v4"
	"github.com/nats-io/nats.go"
	"github.com/rabbitmq/amqp091-go"
	"github.com/robfig/cron/v3"
	"github.com/stripe/stripe-go/v84"
	"github.com/stripe/stripe-go/v84/charge"
	"github.com/stripe/stripe-go/v84/customer"
	"github.com/stripe/stripe-go/v84/refund"
	"github.com/stripe/stripe-go/v84/transfer"
	"github.com/stripe/stripe-go/v84/webhook"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/uptrace/bun"
	"gorm.io/gorm"
)

// Order is a row.
type Order struct {
	ID string
}

// Item is a row with a name of its own.
type Item struct {
	ID string
}

// TableName is what GORM asks for.
func (Item) TableName() string { return "things" }

// Parcel is a row for bun.
type Parcel struct {
	bun.BaseModel `bun:"table:parcel,alias:p"`
}

type shop struct {
	db   *sql.DB
	gorm *gorm.DB
	bun  *bun.DB
}

func messages(s shop, router *message.Router, from message.Subscriber, events *cqrs.EventProcessor) {
	router.AddNoPublisherHandler("orders", "orders", from, s.order)
	router.AddHandler("items", "items", from, "told", nil, func(msg *message.Message) ([]*message.Message, error) {
		return nil, s.gorm.WithContext(msg.Context()).Create(&Item{ID: msg.UUID}).Error
	})
	router.AddNoPublisherHandler("ship", "ship", from, s.ship)
	_ = events.AddHandlers(cqrs.NewEventHandler("parcels", s.pack))
}

// order stores an order.
func (s shop) order(msg *message.Message) error {
	return s.gorm.Create(&Order{ID: msg.UUID}).Error
}

func (s shop) pack(ctx context.Context, _ *Order) error {
	_, err := s.bun.NewInsert().Model(&Parcel{}).Exec(ctx)
	return err
}

func endpoints(s shop, r chi.Router, e *echo.Echo) {
	r.Get("/orders", s.list)
	r.Post("/orders", s.create)
	e.POST("/refunds", s.refund)
	r.Post("/webhooks/stripe", s.told)
	http.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
}

type sender interface {
	Publish(topic string, messages ...*message.Message) error
}

// ask hands an order on.
func ask(to sender) http.HandlerFunc {
	return func(http.ResponseWriter, *http.Request) { _ = to.Publish("asked", message.NewMessage("1", nil)) }
}

func asking(r chi.Router) {
	to, _ := kafka.NewPublisher(kafka.PublisherConfig{}, nil)
	r.Post("/asked", ask(to))
}

func (s shop) list(http.ResponseWriter, *http.Request) {
	_, _ = s.db.Exec(`INSERT INTO visit DEFAULT VALUES`)
}

// create takes an order in.
func (s shop) create(_ http.ResponseWriter, r *http.Request) {
	_, _ = s.db.ExecContext(r.Context(), `INSERT INTO "shop"."orders" ("id") VALUES ($1)`, r.Header.Get("Id"))
}

// told takes what Stripe tells.
func (s shop) told(_ http.ResponseWriter, r *http.Request) {
	_, _ = webhook.ConstructEvent(nil, r.Header.Get("Stripe-Signature"), "")
}

// refund gives money back.
func (s shop) refund(echo.Context) error {
	_, err := refund.New(&stripe.RefundParams{Amount: stripe.Int64(100)})
	return err
}

func clocks(s shop, jobs *cron.Cron, more gocron.Scheduler) {
	_, _ = jobs.AddFunc("@daily", s.remind)
	_, _ = more.NewJob(gocron.DurationJob(time.Hour), gocron.NewTask(s.remind2, "x"))
	_, _ = jobs.AddFunc("@weekly", func() {
		log.Println("shares")
		payShares(s)
	})
	tick := time.NewTicker(time.Minute)
	for range tick.C {
		_, _ = s.db.Exec(`INSERT INTO beat (at) VALUES (now())`)
	}
}

// remind reminds those who have not paid.
func (s shop) remind() { _, _ = s.db.Exec(`INSERT INTO reminder (order_id) SELECT id FROM orders`) }

func (s shop) remind2(string) { s.remind() }

func queues(s shop, conn *nats.Conn, channel *amqp091.Channel, client *kgo.Client, group sarama.ConsumerGroup) error {
	_, _ = conn.Subscribe("stock", s.stock)
	deliveries, err := channel.Consume("letters", "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for range deliveries {
		s.remind()
	}
	return group.Consume(context.Background(), []string{"returns"}, &returns{s})
}

func poll(s shop, client *kgo.Client) {
	for {
		client.PollFetches(context.Background()).EachRecord(func(*kgo.Record) { s.remind() })
	}
}

// stock tells a person by mail.
func (s shop) stock(*nats.Msg) {
	_ = smtp.SendMail("localhost:25", smtp.PlainAuth("", "", "", ""), "", nil, nil)
}

type returns struct{ shop }

// ConsumeClaim is called by sarama.
func (r *returns) ConsumeClaim(sarama.ConsumerGroupSession, sarama.ConsumerGroupClaim) error {
	r.remind()
	return nil
}

// payShares pays out what belongs to others, and charges them for it.
func payShares(s shop) {
	_, _ = transfer.New(&stripe.TransferParams{})
	_, _ = charge.New(&stripe.ChargeParams{})
	_, _ = customer.New(&stripe.CustomerParams{})
}

// ship tells a carrier, and then the shop.
func (s shop) ship(msg *message.Message) error {
	request, err := http.NewRequestWithContext(msg.Context(), http.MethodPost, "https://carrier.example/parcels", nil)
	if err != nil {
		return err
	}
	if _, err := http.DefaultClient.Do(request); err != nil {
		return err
	}
	_, err = http.Get("https://shop.example")
	return err
}

// Capture takes money that was reserved. A framework calls it that nobody here knows.
func Capture(client *stripe.Client, ctx context.Context) error {
	_, err := client.V1PaymentIntents.Capture(ctx, "pi_1", nil)
	return err
}

func main() {}
