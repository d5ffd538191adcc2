package restoring

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// Tables are the shop's own. They have no constraint that would hide a duplicate.
const Tables = `CREATE TABLE effect (order_id text NOT NULL, what text NOT NULL)`

// lease is that of all work in flight.
const lease = 2 * time.Second

// payers are the consumers that call the provider.
const payers = "paying,collecting,payouts,steps,dues"

type (
	service = oncebox.Service[pgx.Tx]

	reserve Order
	release Order
	ship    Order
	recall  Order
)

func (o Order) write(ctx context.Context, tx pgx.Tx, what string) error {
	_, err := tx.Exec(ctx, `INSERT INTO effect VALUES ($1, $2)`, o.ID, what)
	return err
}

func (h *history) topic(name string) string { return h.name + "_" + name }

func (h *history) service(pool *pgxpool.Pool) *service {
	config := oncebox.Config{Broker: sqlqueue.Broker{Create: true}, Logger: h.logger, NoMetrics: true, NoSignals: true}
	if h.OnNATS {
		on := nats.Broker{URL: h.NATS, Create: true}
		on.Subscriber.AckWait, on.Subscriber.Concurrency = lease, 2
		config.Broker = on
	}
	config.Sagas.Lease, config.Sagas.Concurrency, config.Sagas.LookAgain, config.Relay.LeaseFor = 3*lease, 2, lease, lease
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), config)
	s.Configure(func(c *oncebox.Settings) { c.NackDelay, c.Defer.PollEvery = 100*time.Millisecond, 500*time.Millisecond })
	return s
}

// shop returns the program, and its handlers of requests.
func (h *history) shop(pool *pgxpool.Pool) (*service, map[Way]http.Handler) {
	s, recovery := h.service(pool), consumer.SafeToRepeat(23*time.Hour)
	pay := func(ctx context.Context, o Order) (int, error) { return 0, h.call(ctx, "charges", o.ID) }
	book := func(ctx context.Context, tx pgx.Tx, o Order, _ int) error { return o.write(ctx, tx, "booked") }
	bill := func(ctx context.Context, _ pgx.Tx, o Order) error {
		return oncebox.Publish(ctx, h.topic("due"), o, func(m *outbox.Message) { m.Delay = o.Delay })
	}
	oncebox.HandleLeased(s, "paying", h.topic(string(ByMessage)), recovery, pay, book)
	oncebox.HandleLeased(s, "collecting", h.topic("due"), recovery, pay, book)
	oncebox.Handle(s, "billing", h.topic(string(ByDelay)), bill)
	s.Configure(func(c *oncebox.Settings) { c.Lease = lease }, "paying", "collecting", "steps")
	h.addSagas(s, s.Performer("steps", recovery))
	if !h.DepotApart {
		h.addDepot(s)
	}
	if h.Job {
		s.Job(jobs.Config{Name: "dues", Every: time.Second, CatchUp: jobs.All, Recovery: dedup.SafeToRepeat, Lease: lease, Do: h.payDues})
	}
	answer := func(w http.ResponseWriter, err error) {
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.WriteHeader(http.StatusCreated)
	}
	return s, map[Way]http.Handler{
		ByEndpoint: s.Endpoint(httpguard.Config{Name: "ordering", Scope: httpguard.Everyone}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
			answer(w, bill(r.Context(), tx, h.orders[r.URL.RawQuery]))
		}),
		ByGuard: s.Guard(httpguard.Config{Name: "payouts", Scope: httpguard.Everyone, Recovery: recovery, Lease: lease}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer(w, h.call(r.Context(), "charges", r.URL.RawQuery))
		})),
	}
}

func (h *history) payDues(ctx context.Context, at time.Time) error {
	if last := h.lastDues.Load(); last != 0 && at.Unix() > last {
		h.duesAfter.Store(true)
		return nil
	}
	return h.call(ctx, "charges", duesOf(at.Unix()))
}

func duesOf(second int64) string { return fmt.Sprint("dues", second) }

func refundOf(order string) string { return "refund of " + order }

// answerTimeout never runs out by itself; see outlastTimeouts.
const answerTimeout = time.Hour

func (h *history) addSagas(s *service, steps saga.Performer) {
	s.SagaAnswers("answers", h.topic("answers"))
	charge := saga.Step[Order]{
		Name: "charge", Timeout: lease,
		Do:         saga.Leased(steps, func(ctx context.Context, o *Order) error { return h.call(ctx, "charges", o.ID) }),
		Compensate: saga.Leased(steps, func(ctx context.Context, o *Order) error { return h.call(ctx, "refunds", refundOf(o.ID)) }),
	}
	confirm := saga.Step[Order]{
		Name: "confirm", Timeout: lease, Do: oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, o *Order) error { return o.write(ctx, tx, "confirmed") }),
	}
	for way, all := range map[Way][]saga.Step[Order]{ByPurchase: {charge, confirm}, BySaga: {{
		Name: "reserve", Timeout: answerTimeout,
		Do:         oncebox.Send(s, h.topic("stock"), func(o *Order) reserve { return reserve(*o) }),
		Compensate: oncebox.Send(s, h.topic("stock"), func(o *Order) release { return release(*o) }),
	}, charge, {
		Name: "ship", Timeout: answerTimeout,
		Do:         oncebox.Send(s, h.topic("parcels"), func(o *Order) ship { return ship(*o) }),
		Compensate: oncebox.Send(s, h.topic("parcels"), func(o *Order) recall { return recall(*o) }),
	}, confirm}} {
		added := oncebox.AddSaga(s, saga.Definition[Order]{Name: string(way), Steps: all})
		oncebox.Handle(s, "starting-"+string(way), h.topic(string(way)), func(ctx context.Context, _ pgx.Tx, o Order) error {
			_, err := added.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, o)
			return err
		})
	}
}

func (h *history) addDepot(s *service) {
	oncebox.HandleCommand(s, "depot-stock", h.topic("stock"),
		func(ctx context.Context, tx pgx.Tx, c reserve) (int, error) {
			return 0, Order(c).write(ctx, tx, "reserved")
		},
		func(ctx context.Context, tx pgx.Tx, c release, _ int) error {
			return Order(c).write(ctx, tx, "released")
		})
	oncebox.HandleCommand(s, "depot-parcels", h.topic("parcels"),
		func(ctx context.Context, tx pgx.Tx, c ship) (int, error) {
			if c.Refused {
				return 0, dedup.Permanent(errors.New("it can't be shipped"))
			}
			return 0, Order(c).write(ctx, tx, "shipped")
		},
		func(ctx context.Context, tx pgx.Tx, c recall, _ int) error {
			return Order(c).write(ctx, tx, "recalled")
		})
}

func (h *history) call(ctx context.Context, path, intent string) error {
	form := url.Values{"amount": {"100"}, "metadata[intent]": {intent}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.provider.URL+"/v1/"+path, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := h.transport.RoundTrip(request)
	if err != nil {
		return provider.Mark(ctx, err)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return provider.Mark(ctx, fmt.Errorf("the provider answers %s", answer.Status))
	}
	return nil
}
