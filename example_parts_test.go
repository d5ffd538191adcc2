package oncebox_test

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
)

type (
	Order struct {
		ID, Payment string
		Cents       int64
	}
	Reserve  struct{ OrderID string }
	Reserved struct{ Shelf string }
	Release  struct{ OrderID string }
	Charge   struct {
		OrderID string
		Cents   int64
	}
	Charged  struct{ Payment string }
	Refund   struct{ OrderID string }
	Refunded struct{ Refund string }
	Settled  struct {
		OrderID string `once:"key,nofingerprint"`
		Status  string
	}
)

func paid(_ *Order, e Settled) error {
	if e.Status != "succeeded" {
		return dedup.Permanent(errors.New("the payment has failed")) // turn back now, and not at the timeout
	}
	return nil
}

func ExampleAddSaga() {
	var confirm, reject func(context.Context, pgx.Tx, *Order) error // your functions
	keyOf := func(order string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: order} }
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Describe(s, oncebox.Type[Settled]{Name: "payment_intent.succeeded", Aliases: []string{"payment_intent.payment_failed"}})
	checkout := oncebox.AddSaga(s, saga.Definition[Order]{
		Name: "checkout",
		Steps: []saga.Step[Order]{{
			Name:       "reserve",
			Do:         oncebox.Send(s, "depot", func(o *Order) Reserve { return Reserve{o.ID} }),
			Compensate: oncebox.Send(s, "depot", func(o *Order) Release { return Release{o.ID} }),
		}, {
			Name: "charge",
			Do: oncebox.Request(s, "till", func(o *Order) Charge { return Charge{o.ID, o.Cents} },
				func(o *Order, c Charged) { o.Payment = c.Payment }),
			Compensate: oncebox.Send(s, "till", func(o *Order) Refund { return Refund{o.ID} }),
		}, {
			Name: "paid", Timeout: 30 * time.Minute,
			Do: oncebox.Await(s, "clearing", "provider", func(e Settled) dedup.Key { return keyOf(e.OrderID) }, paid),
		}, {
			Name: "confirm", Do: oncebox.Step(s, confirm),
		}},
		RolledBack: oncebox.Step(s, reject),
	})
	s.SagaAnswers("answering", "answers")

	oncebox.Handle(s, "selling", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		_, err := checkout.Start(ctx, keyOf(o.OrderID), Order{ID: o.OrderID, Cents: o.Cents})
		return err
	})
	log.Println(s.Run(context.Background()))
}

func ExampleAwait() {
	var statusAtProvider func(ctx context.Context, payment string) (string, error) // your function
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	keyOf := func(e Settled) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: e.OrderID} }
	step := saga.Step[Order]{Name: "paid", Timeout: 30 * time.Minute, Do: oncebox.Await(s, "clearing", "provider", keyOf, paid)}
	step.Ask = func(ctx context.Context, o *Order) (happened bool, err error) {
		status, err := statusAtProvider(ctx, o.Payment)
		if status == "processing" {
			return false, errors.New("the payment is still in progress")
		}
		return status == "succeeded", err
	}
	oncebox.AddSaga(s, saga.Definition[Order]{Name: "checkout", Steps: []saga.Step[Order]{step}})
	log.Println(s.Run(context.Background()))
}

func ExampleHandleCommand() {
	var depot, payments *oncebox.Service[pgx.Tx] // each on its own database
	var (
		reserve func(ctx context.Context, tx pgx.Tx, r Reserve) (Reserved, error)
		release func(ctx context.Context, tx pgx.Tx, r Release, of Reserved) error
	)
	var (
		charge func(ctx context.Context, c Charge) (Charged, error)
		book   func(ctx context.Context, tx pgx.Tx, c Charge, result Charged) error
		refund func(ctx context.Context, r Refund, of Charged) (Refunded, error)
		unbook func(ctx context.Context, tx pgx.Tx, r Refund, result Refunded) error
	)
	oncebox.HandleCommand(depot, "stock", "depot", reserve, release)
	oncebox.HandleCommandLeased(payments, "till", "till", consumer.SafeToRepeat(23*time.Hour), charge, book, refund, unbook)
}

func ExampleAddJob() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.AddJob(s, jobs.Config{Name: "nightly", Cron: "30 2 * * *"}, func(ctx context.Context, tx pgx.Tx, at time.Time) error {
		_, err := tx.Exec(ctx, `INSERT INTO report SELECT $1, count(*) FROM orders WHERE placed < $1`, at)
		return err
	})
	log.Println(s.Run(context.Background()))
}

func ExampleService_Job() {
	report := func(ctx context.Context, at time.Time) error {
		return consumer.Settle(ctx, func(ctx context.Context) error {
			return oncebox.Publish(ctx, "closed_days", []byte(at.Format(time.DateOnly)))
		})
	}
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	s.Job(jobs.Config{Name: "nightly", Do: report, Cron: "30 2 * * *", Recovery: dedup.SafeToRepeat})
	log.Println(s.Run(context.Background()))
}

func ExampleService_Guard() {
	var charge http.Handler // yours: it calls a payment provider
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	user := func(r *http.Request) (string, error) { return r.Header.Get("X-User"), nil } // set by your gateway
	mux := http.NewServeMux()
	mux.Handle("POST /charges", s.Guard(httpguard.Config{
		Name: "charges", Scope: user, Recovery: consumer.SafeToRepeat(23 * time.Hour),
	}, charge))
	s.Serve("localhost:8000", mux)
	log.Println(s.Run(context.Background()))
}

// A reminder is published after a day, unless the order is paid first.
func ExampleCancel() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "reminding", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		return oncebox.Publish(ctx, "reminders", o, func(m *outbox.Message) { m.Delay = 24 * time.Hour })
	})
	oncebox.Handle(s, "reminding", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPaid) error {
		_, err := oncebox.Cancel(ctx, outbox.Delayed{Topic: "reminders", Key: o.OrderID})
		return err
	})
	log.Println(s.Run(context.Background()))
}
