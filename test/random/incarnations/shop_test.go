package incarnations

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
)

const shopVariable = "ONCEBOX_TEST_SHOP"

// shop is what a process of the service needs to know.
type shop struct{ DSN, Broker, Topic, Bank string }

// Changed is a change of an account.
type Changed struct {
	Number  int    `json:"number" once:"key"`
	Account string `json:"account" once:"order"`
}

// TestMain turns the binary into a process of the service when it was started as one.
func TestMain(m *testing.M) {
	var s shop
	if json.Unmarshal([]byte(os.Getenv(shopVariable)), &s) != nil {
		os.Exit(m.Run())
	}
	if err := s.run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run books each change, and pays for it at a bank that knows no idempotency keys.
func (s shop) run() error {
	on := map[string]broker.Broker{
		"NATS":     nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true},
		"Kafka":    kafka.Broker{Addresses: os.Getenv("ONCEBOX_KAFKA_BROKERS"), Create: true},
		"Postgres": sqlqueue.Broker{Create: true},
	}
	service := oncebox.New(oncebox.Postgres(s.DSN), oncebox.Config{Broker: on[s.Broker], Migrate: true})
	oncebox.Handle(service, "booking_"+s.Topic, s.Topic, func(ctx context.Context, tx pgx.Tx, change Changed) error {
		_, err := tx.Exec(ctx, `INSERT INTO booked (number, account) VALUES ($1, $2)`, change.Number, change.Account)
		return err
	})
	oncebox.HandleLeased(service, "paying_"+s.Topic, s.Topic, consumer.Manual(), s.pay, func(context.Context, pgx.Tx, Changed, int) error { return nil })
	return service.Run(context.Background())
}

func (s shop) pay(ctx context.Context, change Changed) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprint(s.Bank, "/", change.Number), nil)
	if err != nil {
		return 0, err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}
