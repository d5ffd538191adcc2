package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// tables has no constraint that would hide a duplicate.
const tables = `CREATE TABLE effect (order_id text NOT NULL, what text NOT NULL)`

// lease is that of all work in flight.
const lease = 2 * time.Second

var serviceNames = []string{"shop", "depot", "till"}

// job tells a process what to run.
type job struct {
	Service, Database  string
	Run                string // begins the name of each topic
	Provider           string
	Unguarded, Verbose bool
}

const jobVariable = "ONCEBOX_SAGAS_JOB"

func (j job) topic(name string) string { return j.Run + "_" + name }

// serveIfChild runs a service until it is killed, if this process was started for that.
func serveIfChild() {
	told, is := os.LookupEnv(jobVariable)
	if !is {
		return
	}
	var j job
	err := json.Unmarshal([]byte(told), &j)
	if err == nil {
		err = j.serve(context.Background())
	}
	log.Fatalln(j.Service, "has ended:", err)
}

func (j job) serve(ctx context.Context) error {
	s, _, err := j.open(ctx)
	switch {
	case err != nil:
	case j.Service == "shop":
		j.addSagas(s)
	case j.Service == "depot":
		j.addDepot(s)
	default:
		err = j.addTill(s)
	}
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

type service = oncebox.Service[pgx.Tx]

func (j job) open(ctx context.Context) (*service, *pgxpool.Pool, error) {
	database, err := pgxpool.ParseConfig(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return nil, nil, err
	}
	database.ConnConfig.Database, database.MaxConns = j.Database, 8
	pool, err := pgxpool.NewWithConfig(ctx, database)
	if err != nil {
		return nil, nil, err
	}
	broker := nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}
	broker.Subscriber.AckWait, broker.Subscriber.Concurrency = lease, 2
	config := oncebox.Config{Broker: broker, Logger: slog.New(slog.DiscardHandler), NoMetrics: true}
	if j.Verbose {
		config.Logger = slog.With("service", j.Service)
	}
	config.Sagas.Lease, config.Sagas.Concurrency, config.Relay.LeaseFor = lease, 4, lease
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), config)
	s.Configure(func(c *oncebox.Settings) {
		c.MaxAttempts, c.NackDelay, c.Defer.PollEvery = 2, 100*time.Millisecond, 250*time.Millisecond
	})
	return s, pool, nil
}

// addSagas returns the two sagas, by whether they are patient.
func (j job) addSagas(s *service) map[bool]*saga.Saga[order] {
	s.SagaAnswers("answers", j.topic("answers"))
	return map[bool]*saga.Saga[order]{false: j.addSaga(s, "hasty", timeout), true: j.addSaga(s, "patient", time.Hour)}
}

func (j job) addSaga(s *service, name string, waits time.Duration) *saga.Saga[order] {
	return oncebox.AddSaga(s, saga.Definition[order]{
		Name: name,
		Steps: []saga.Step[order]{{
			Name: "reserve", Timeout: waits,
			Do:         oncebox.Send(s, j.topic("depot"), func(o *order) reserve { return reserve(o.sent()) }),
			Compensate: oncebox.Send(s, j.topic("depot"), func(o *order) release { return release(o.sent()) }),
		}, {
			Name: "charge", Timeout: waits,
			Do:         oncebox.Request(s, j.topic("till"), func(o *order) charge { return charge(o.sent()) }, func(o *order, payment string) { o.Payment = payment }),
			Compensate: oncebox.Send(s, j.topic("till"), func(o *order) refund { return refund(o.sent()) }),
		}, {
			Name: "paid", Timeout: waits,
			Do: oncebox.Await[order](s, name+"-clearing", j.topic(name), func(e paid) dedup.Key { return order(e).key() }, nil),
		}, {
			Name: "confirm", Timeout: lease / 2, Pivot: true, Retry: saga.Retry{MaxAttempts: 100},
			Do: oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, o *order) error { return o.write(ctx, tx, "confirm") }),
		}, {
			Name: "ship", Do: oncebox.Send(s, j.topic("shipping"), func(o *order) ship { return ship(o.sent()) }),
		}},
		RolledBack: oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, o *order) error { return o.write(ctx, tx, "reject") }),
	})
}

// fails returns the error that its fate has for a handler now, or nil.
func (o order) fails(handler string) error {
	switch {
	case time.Since(o.Sent) < o.Down[handler]:
		return errors.New("it is down")
	case o.Refused == handler:
		return dedup.Permanent(errors.New("it is refused"))
	}
	return nil
}

// write records an effect. A handler that fails does so afterwards.
func (o order) write(ctx context.Context, tx pgx.Tx, handler string) error {
	if _, err := tx.Exec(ctx, `INSERT INTO effect VALUES ($1, $2)`, o.ID, handler); err != nil {
		return err
	}
	return o.fails(handler)
}

func (j job) addDepot(s *service) {
	oncebox.HandleCommand[any](s, "shipping", j.topic("shipping"), func(ctx context.Context, tx pgx.Tx, c ship) (struct{}, error) {
		return struct{}{}, order(c).write(ctx, tx, "ship")
	}, nil)
	if j.Unguarded {
		j.addUnguardedStock(s)
		return
	}
	oncebox.HandleCommand(s, "stock", j.topic("depot"),
		func(ctx context.Context, tx pgx.Tx, c reserve) (struct{}, error) {
			return struct{}{}, order(c).write(ctx, tx, "reserve")
		},
		func(ctx context.Context, tx pgx.Tx, c release, _ struct{}) error {
			return order(c).write(ctx, tx, "release")
		})
}

// addUnguardedStock adds receivers that are right, except that a command may run after its compensation.
func (j job) addUnguardedStock(s *service) {
	oncebox.Handle(s, "stock", j.topic("depot"), func(ctx context.Context, tx pgx.Tx, c reserve) error {
		var overtaken bool
		if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM effect WHERE order_id = $1)`, c.ID).Scan(&overtaken); err != nil {
			return err
		}
		if overtaken { // its outage is over
			c.Down = nil
		}
		if c.Refused == "reserve" {
			return oncebox.Publish(ctx, j.topic("answers"), saga.Refused(oncebox.MessageFrom(ctx), "out of stock"))
		}
		return errors.Join(order(c).write(ctx, tx, "reserve"), oncebox.Publish(ctx, j.topic("answers"), saga.Done(oncebox.MessageFrom(ctx), nil)))
	})
	oncebox.Handle(s, "stock", j.topic("depot"), func(ctx context.Context, tx pgx.Tx, c release) error {
		_, err := tx.Exec(ctx, `WITH gone AS (DELETE FROM effect WHERE order_id = $1) INSERT INTO effect VALUES ($1, 'asked to release')`, c.ID)
		return errors.Join(err, oncebox.Publish(ctx, j.topic("answers"), saga.Done(oncebox.MessageFrom(ctx), nil)))
	})
	s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() }, "stock")
}

func (j job) addTill(s *service) error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	if err != nil {
		return err
	}
	client := &http.Client{Transport: transport}
	oncebox.HandleCommandLeased(s, "till", j.topic("till"), consumer.SafeToRepeat(23*time.Hour),
		func(ctx context.Context, c charge) (string, error) {
			return j.pay(ctx, client, order(c).fails("charge"), url.Values{"amount": {"100"}, "metadata[intent]": {c.ID}})
		},
		func(ctx context.Context, tx pgx.Tx, c charge, _ string) error {
			err := order(c).write(ctx, tx, "book")
			for _, delay := range c.Confirmations { // the first may overtake the answer
				err = errors.Join(err, oncebox.Publish(ctx, j.topic(sagaOf(order(c))), paid(c), func(m *outbox.Message) { m.Delay = delay }))
			}
			return err
		},
		func(ctx context.Context, c refund, payment string) (string, error) {
			return j.pay(ctx, client, order(c).fails("refund"), url.Values{"reference": {payment}, "metadata[intent]": {order(c).refundID()}})
		},
		func(ctx context.Context, tx pgx.Tx, c refund, _ string) error {
			return order(c).write(ctx, tx, "unbook")
		})
	s.Configure(func(c *oncebox.Settings) { c.Lease = lease }, "till")
	return nil
}

func sagaOf(o order) string {
	if o.Patient {
		return "patient"
	}
	return "hasty"
}

// pay calls the provider, unless the handler is down, and returns the ID of what that has made.
func (j job) pay(ctx context.Context, client *http.Client, down error, form url.Values) (string, error) {
	if down != nil {
		return "", dedup.NoEffect(down)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, j.Provider+"/v1/charges", strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := client.Do(request)
	if err != nil {
		return "", provider.Mark(ctx, err)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return "", provider.Mark(ctx, fmt.Errorf("the provider answers %s", answer.Status))
	}
	var made struct{ ID string }
	err = json.NewDecoder(answer.Body).Decode(&made)
	return made.ID, err
}
