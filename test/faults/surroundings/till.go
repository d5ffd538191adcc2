package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// The leased consumers of a till.
const byMessage, byDo, byGuard, bySaga, byJob = "messages", "calls", "requests", "steps", "dues"

var payers = []string{byMessage, byDo, byGuard, bySaga, byJob}

// till pays for each order once in every way, and for each second by a job.
type till struct {
	pool      *pgxpool.Pool
	store     *postgres.Store
	fake      *fakeprovider.Server
	transport *provider.Transport
	opened    time.Time

	messages, calls *consumer.Leased
	guard           *httpguard.Guard
	checkout        *saga.Saga[string]
	runner          *saga.Runner
	job             *jobs.Job
	paidUntil       atomic.Int64 // by the job, in Unix seconds
}

// keyOf has the order as its scope, where an operator finds it in every record.
func keyOf(order string) dedup.Key { return dedup.Key{Scope: order, ID: "pay"} }

func openTill(ctx context.Context, dsn string, fake *fakeprovider.Server) (t *till, err error) {
	t = &till{fake: fake, opened: time.Now()}
	if t.pool, err = pgxpool.New(ctx, dsn); err != nil {
		return nil, err
	}
	if err = t.wire(); err != nil {
		t.pool.Close()
	}
	return t, err
}

func (t *till) wire() (err error) {
	if t.store, err = postgres.New(t.pool, postgres.Config{}); err != nil {
		return err
	}
	quiet, recovery := slog.New(slog.DiscardHandler), consumer.SafeToRepeat(23*time.Hour)
	leased := func(name string) *consumer.Leased {
		key := consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) { return keyOf(msg.UUID), nil })
		made, wrong := consumer.NewLeased(t.store, consumer.LeasedConfig{Config: consumer.Config{Name: name, Key: key, Logger: quiet}, Recovery: recovery})
		err = errors.Join(err, wrong)
		return made
	}
	steps := leased(bySaga)
	if t.messages, t.calls = leased(byMessage), leased(byDo); err != nil {
		return err
	}
	if t.transport, err = provider.NewTransport(provider.StripeV1(), provider.TransportConfig{}); err != nil {
		return err
	}
	scope := func(r *http.Request) (string, error) { return r.URL.RawQuery, nil }
	if t.guard, err = httpguard.New(t.store, httpguard.Config{Name: byGuard, Scope: scope, Recovery: recovery, Logger: quiet}); err != nil {
		return err
	}
	charge := saga.Leased(steps, func(ctx context.Context, order *string) error { return t.charge(ctx, bySaga, *order) })
	if t.checkout, err = saga.New(t.store, saga.Definition[string]{Name: "checkout", Steps: []saga.Step[string]{{Name: "charge", Do: charge}}}); err != nil {
		return err
	}
	if t.runner, err = saga.NewRunner(t.store, saga.RunnerConfig{LookAgain: time.Second, Logger: quiet}, t.checkout); err != nil {
		return err
	}
	t.job, err = jobs.New(t.store, jobs.Config{
		Name: byJob, Every: time.Second, CatchUp: jobs.All, Recovery: dedup.SafeToRepeat, Logger: quiet,
		Do: func(ctx context.Context, at time.Time) error {
			defer t.paidUntil.Store(at.Unix())
			return t.charge(ctx, byJob, at.UTC().Format(time.RFC3339))
		},
	})
	return err
}

func (t *till) charge(ctx context.Context, payer, order string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.fake.URL+"/v1/charges", strings.NewReader(`{"amount": 100}`))
	if err != nil {
		return err
	}
	request.Header.Set(fakeprovider.IntentHeader, payer+" "+order)
	answer, err := t.transport.RoundTrip(request)
	if err != nil {
		return provider.Mark(ctx, err)
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return provider.Mark(ctx, errors.New(answer.Status))
	}
	return nil
}

// serve asks for the orders until all count as paid, and the job has caught up.
func (t *till) serve(ctx context.Context, orders ...string) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	running.Go(func() { _ = t.runner.Run(ctx) })
	running.Go(func() { _ = t.job.Run(ctx) })
	began := time.Now().Unix()
	return until(ctx, func() (bool, error) {
		err := t.resolve(ctx)
		for _, order := range orders {
			err = errors.Join(err, t.ask(ctx, order))
		}
		return t.paidUntil.Load() > began, err
	})
}

// ask asks for an order in every way, and returns an error unless it counts as paid in all.
func (t *till) ask(ctx context.Context, order string) error {
	msg := message.NewMessage(order, nil)
	consumer.WithStamp(msg, t.opened, "kafka")
	_, unhandled := t.messages.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, t.charge(msg.Context(), byMessage, order)
	})(msg)
	_, unfinished := t.messages.Lookup(ctx, keyOf(order))

	_, undone := t.calls.Do(ctx, consumer.Request{Key: keyOf(order)}, func(ctx context.Context) (store.Answer, error) {
		return store.Answer{}, t.charge(ctx, byDo, order)
	})

	request, answer := httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay?"+order, nil), httptest.NewRecorder()
	request.Header.Set(httpguard.DefaultHeader, "8e03978e-40d5-43e8-bc93-6894a57f9324")
	t.guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := t.charge(r.Context(), byGuard, order); err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		w.WriteHeader(http.StatusOK)
	})).ServeHTTP(answer, request)

	instance, err := t.checkout.Start(ctx, keyOf(order), order)
	if err == nil && (instance.Status != store.SagaCompleted || answer.Code >= http.StatusMultipleChoices) {
		err = fmt.Errorf("order %s: its saga is %s, and its request gets %d", order, instance.Status, answer.Code)
	}
	return errors.Join(unhandled, unfinished, undone, err)
}
