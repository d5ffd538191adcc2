package oncebox_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup/provider"
)

type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"`
}

type OrderCanceled struct {
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

type OrderPaid struct {
	OrderID string `json:"order_id" once:"key"`
	Payment string `json:"payment" once:"same"`
}

func bill(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
	_, err := tx.Exec(ctx, `INSERT INTO invoice VALUES ($1, $2)`, o.OrderID, o.Cents)
	return err
}

func cancel(ctx context.Context, tx pgx.Tx, o OrderCanceled) error {
	_, err := tx.Exec(ctx, `DELETE FROM invoice WHERE order_id = $1`, o.OrderID)
	return err
}

func ExampleNew() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{
		Broker: sqlqueue.Broker{Create: true}, Migrate: true, Listen: "localhost:8080",
	})
	oncebox.Handle(s, "billing", "orders", bill)   // takes OrderPlaced
	oncebox.Handle(s, "billing", "orders", cancel) // takes OrderCanceled
	s.Configure(func(c *oncebox.Settings) { c.Batch, c.MaxAttempts = 100, 5 }, "billing")
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// Waiting messages share a transaction.
func ExampleService_Configure_batches() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "billing", "orders", bill)
	s.Configure(func(c *oncebox.Settings) { c.Batch = 100 }, "billing")
}

func mail(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
	return oncebox.Publish(ctx, "mails", o)
}

// A new consumer skips what its topic holds.
// A producer may send an order again for 30 days, so the service keeps its claims for a day longer.
func ExampleService_Configure_horizon() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	s.Configure(func(c *oncebox.Settings) { c.Horizon = 30 * 24 * time.Hour }, "billing")
}

func ExampleService_Configure_startNow() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "mailer", "orders", mail)
	s.Configure(func(c *oncebox.Settings) { c.StartNow = true }, "mailer")
}

// A second table is filled from the start of the topic, while the first is in use.
func ExampleService_Configure_rebuild() {
	addTo := func(table string) func(context.Context, pgx.Tx, OrderPlaced) error {
		return func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
			_, err := tx.Exec(ctx, `UPDATE `+pgx.Identifier{table}.Sanitize()+` SET cents = cents + $1`, o.Cents)
			return err
		}
	}
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "revenue", "orders", addTo("revenue"))
	oncebox.Handle(s, "revenue-2", "orders", addTo("revenue_2"))
	s.Configure(func(c *oncebox.Settings) { c.Rebuilds = "revenue" }, "revenue-2")
}

func ExampleService_Configure() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "billing", "orders", bill)
	s.Configure(func(c *oncebox.Settings) { c.Isolation = sql.LevelSerializable }, "billing")
}

func ExampleHandleAll() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.HandleAll(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, all []OrderPlaced) error {
		rows := make([][]any, len(all))
		for i, o := range all {
			rows[i] = []any{o.OrderID, o.Cents}
			if err := oncebox.Publish(oncebox.ContextOf(ctx, i), "billed", o); err != nil {
				return err
			}
		}
		_, err := tx.CopyFrom(ctx, pgx.Identifier{"invoice"}, []string{"order_id", "cents"}, pgx.CopyFromRows(rows))
		return err
	})
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func ExampleService_Endpoint() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	mux := http.NewServeMux()
	mux.Handle("POST /orders", s.Endpoint(httpguard.Config{
		Name:  "orders",                                                                     // part of every key's identity
		Scope: func(r *http.Request) (string, error) { return r.Header.Get("X-User"), nil }, // set by your gateway
	}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		var o OrderPlaced
		if json.NewDecoder(r.Body).Decode(&o) != nil {
			http.Error(w, "this is no order", http.StatusBadRequest)
			return
		}
		err := tx.QueryRow(r.Context(), `INSERT INTO orders (cents) VALUES ($1) RETURNING id::text`, o.Cents).Scan(&o.OrderID)
		if err != nil || oncebox.Publish(r.Context(), "orders", o) != nil {
			http.Error(w, "please try again", http.StatusInternalServerError)
			return
		}
		w.Header().Set("Location", "/orders/"+o.OrderID)
		w.WriteHeader(http.StatusCreated)
	}))
	s.Serve("localhost:8000", mux)
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// createPayment stands for the call of a provider's SDK.
func createPayment(context.Context, *http.Client, OrderPlaced) (string, error) { return "pi_1", nil }

func ExampleHandleLeased() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		log.Fatal(err)
	}
	client := &http.Client{Transport: transport} // for the provider's SDK

	charge := func(ctx context.Context, o OrderPlaced) (string, error) {
		payment, err := createPayment(ctx, client, o) // each retry has the same Idempotency-Key
		return payment, provider.Mark(ctx, err)       // declined: permanent; in flight: later
	}
	book := func(ctx context.Context, tx pgx.Tx, o OrderPlaced, payment string) error {
		if _, err := tx.Exec(ctx, `INSERT INTO payment VALUES ($1, $2)`, o.OrderID, payment); err != nil {
			return err
		}
		return oncebox.Publish(ctx, "payments", OrderPaid{o.OrderID, payment})
	}
	oncebox.HandleLeased(s, "paying", "orders", consumer.SafeToRepeat(23*time.Hour), charge, book)
	s.Configure(func(c *oncebox.Settings) { c.Concurrency = 64 }, "paying")
	log.Println(s.Run(context.Background()))
}

// A type that you can't tag gets its key and its name from Describe.
func ExampleDescribe() {
	type Refund struct {
		ID    string
		Cents int64
	}
	s := oncebox.New(oncebox.Postgres("postgres://localhost/shop"), oncebox.Config{})
	oncebox.Describe(s, oncebox.Type[Refund]{
		Name: "refund.created",
		Key:  func(r Refund) string { return r.ID },
		Same: func(r Refund) any { return r.Cents },
	})
	msg, err := s.Encode(Refund{"r1", 250})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(msg.Metadata)
	// Output: map[name:refund.created oncebox_ordering_key:r1]
}

func ExampleService_Encode() {
	s := oncebox.New(oncebox.Postgres("postgres://localhost/shop"), oncebox.Config{})
	msg, err := s.Encode(OrderPlaced{OrderID: "o1", Cents: 1250})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(msg.Payload), msg.Metadata)
	// Output: {"order_id":"o1","cents":1250} map[name:OrderPlaced oncebox_ordering_key:o1]
}

// Run has refused this deployment, because its orders have another key, and has printed the name of that change.
func ExampleSettings_accept() {
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "billing", "orders", bill)
	s.Configure(func(c *oncebox.Settings) { c.Accept = []string{"keys-5d41402a"} }, "billing")
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// The member "account_id" is now called "customer". The consumer keeps its order, and reads messages with either name.
func Example_renamedMember() {
	type PlanChanged struct {
		ID      string `json:"id" once:"key,nofingerprint"`
		Account string `json:"customer" once:"order,was=account_id"`
	}
	s := oncebox.New(oncebox.Postgres(os.Getenv("ONCEBOX_POSTGRES_DSN")), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Handle(s, "billing", "plans", func(ctx context.Context, tx pgx.Tx, p PlanChanged) error {
		_, err := tx.Exec(ctx, `UPDATE account SET changes = changes + 1 WHERE id = $1`, p.Account)
		return err
	})
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
