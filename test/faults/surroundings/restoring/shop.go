package restoring

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// Tables are the shop's own. They have no constraint that would hide a duplicate.
const Tables = `CREATE TABLE effect (order_id text NOT NULL, what text NOT NULL)`

// lease is that of all work in flight.
const lease = 2 * time.Second

// payers are the consumers that call the provider.
const payers = "paying,collecting,payouts,steps"

type service = oncebox.Service[pgx.Tx]

func (o Order) write(ctx context.Context, tx pgx.Tx, what string) error {
	_, err := tx.Exec(ctx, `INSERT INTO effect VALUES ($1, $2)`, o.ID, what)
	return err
}

func (h *history) topic(name string) string { return h.name + "_" + name }

func (h *history) service(pool *pgxpool.Pool) *service {
	on := nats.Broker{URL: h.NATS, Create: true}
	on.Subscriber.AckWait, on.Subscriber.Concurrency = lease, 2
	config := oncebox.Config{Broker: on, Logger: h.logger, NoMetrics: true, NoSignals: true}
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
		return oncebox.Publish(ctx, h.topic("due"), o, func(m *outbox.Message) { m.Delay = time.Second })
	}
	oncebox.HandleLeased(s, "paying", h.topic(string(ByMessage)), recovery, pay, book)
	oncebox.HandleLeased(s, "collecting", h.topic("due"), recovery, pay, book)
	oncebox.Handle(s, "billing", h.topic(string(ByDelay)), bill)
	s.Configure(func(c *oncebox.Settings) { c.Lease = lease }, "paying", "collecting", "steps")
	h.addSaga(s, s.Performer("steps", recovery))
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

func (h *history) addSaga(s *service, steps saga.Performer) {
	added := oncebox.AddSaga(s, saga.Definition[Order]{Name: string(ByPurchase), Steps: []saga.Step[Order]{{
		Name: "charge", Timeout: lease,
		Do:         saga.Leased(steps, func(ctx context.Context, o *Order) error { return h.call(ctx, "charges", o.ID) }),
		Compensate: saga.Leased(steps, func(ctx context.Context, o *Order) error { return h.call(ctx, "refunds", "refund of "+o.ID) }),
	}, {
		Name: "confirm", Timeout: lease, Do: oncebox.Step(s, func(ctx context.Context, tx pgx.Tx, o *Order) error { return o.write(ctx, tx, "confirmed") }),
	}}})
	oncebox.Handle(s, "starting", h.topic(string(ByPurchase)), func(ctx context.Context, _ pgx.Tx, o Order) error {
		_, err := added.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, o)
		return err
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
