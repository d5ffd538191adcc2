package service_test

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// restoredAgo is more than the minute that is allowed for clocks.
const restoredAgo = time.Hour

func (s *shop[Tx]) beginRestore() {
	s.t.Helper()
	require.NoError(s.t, servicestate.DeclareRestore(s.t.Context(), roles.Of(s.Store()), time.Now().Add(-restoredAgo), true))
}

// endRestore does what the command does.
func (s *shop[Tx]) endRestore() {
	s.t.Helper()
	_, err := s.Store().MoveDue(s.t.Context(), 100)
	require.NoError(s.t, err)
	require.NoError(s.t, servicestate.EndRestore(s.t.Context(), roles.Of(s.Store()), time.Now()))
}

// billAndPay adds a consumer that invoices each order after a delay of as many seconds as it has cents, and one that pays each invoice.
func billAndPay(s *shop[pgx.Tx], orders, invoices string) {
	oncebox.Handle(s.Service, "billing", orders, func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
		return oncebox.Publish(ctx, invoices, Invoiced{o.OrderID}, func(m *outbox.Message) { m.Delay = time.Duration(o.Cents) * time.Second })
	})
	oncebox.HandleLeased(s.Service, "paying", invoices, consumer.SafeToRepeat(time.Hour),
		func(context.Context, Invoiced) (int, error) { return 0, nil },
		func(ctx context.Context, tx pgx.Tx, i Invoiced, _ int) error {
			return write(ctx, tx, "paid", i.OrderID)
		})
}

// publishAs puts a value into the outbox with the origin that its cause would give it.
func publishAs(s *shop[pgx.Tx], origin time.Time, topic string, value any) {
	s.t.Helper()
	require.NoError(s.t, pgx.BeginFunc(s.t.Context(), s.db.Pool, func(tx pgx.Tx) error {
		return s.PublishTx(restore.PassOn(s.t.Context(), origin), tx, topic, value)
	}))
}

// awaitHeld waits until a consumer has left so many messages to an operator because of a restore.
func (s *shop[Tx]) awaitHeld(name string, count int) {
	s.t.Helper()
	s.await(name+" dead", count)
	for _, one := range s.letters(name) {
		require.True(s.t, parked.IsRestored(one.Reason), one.Reason)
	}
}

func TestRestore_WorkIsAsOldAsItsFirstCause(t *testing.T) {
	t.Parallel()
	for name, onNATS := range map[string]bool{"Postgres": false, "NATS": true} {
		t.Run(name, func(t *testing.T) {
			b, on := setup(t), tables()
			if onNATS {
				on = nats.Broker{URL: server(t, "ONCEBOX_NATS_URL"), Create: true}
			}
			s, orders, invoices := open(b, b.database(), b.config(on)), "orders"+strings.ToLower(rand.Text()), "invoices"+strings.ToLower(rand.Text())
			billAndPay(s, orders, invoices)
			send(s, orders, OrderPlaced{"in the backup", 0})
			s.beginRestore()
			s.start()
			publishAs(s, time.Now().Add(-2*restoredAgo), orders, OrderPlaced{"replayed", 0})
			publishAs(s, time.Now(), orders, OrderPlaced{"new", 0})
			s.awaitHeld("paying", 2)
			s.await("paying claimed", 1)
			require.Equal(t, []string{"paid new"}, b.book())
		})
	}
}

func TestRestore_WhatDoesNotShowItsAgeIsInDoubtUntilTheEnd(t *testing.T) {
	s := setup(t).shop()
	billAndPay(s, "orders", "invoices")
	endpoint := s.Endpoint(httpguard.Config{Name: "ordering", Scope: httpguard.Everyone}, func(w http.ResponseWriter, r *http.Request, _ pgx.Tx) {
		require.NoError(t, oncebox.Publish(r.Context(), "invoices", Invoiced{"requested"}))
		w.WriteHeader(http.StatusCreated)
	})
	s.beginRestore()
	s.start()
	s.insert(`{"name": "OrderPlaced"}`, `{"order_id": "sent again", "cents": 0}`)
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil)
	request.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
	answer := httptest.NewRecorder()
	endpoint.ServeHTTP(answer, request)
	require.Equal(t, http.StatusCreated, answer.Code, answer.Body)
	s.awaitHeld("paying", 2)
	require.Contains(t, s.needs(), triage.OpenRestore)

	s.endRestore()
	require.NotContains(t, s.needs(), triage.OpenRestore)
	letters, err := s.Store().Forecast(t.Context(), s.letters("paying"))
	require.NoError(t, err)
	s.resolve(letters[0].Letter.ClaimID, store.ResolveReopened)
	require.NoError(t, s.redrive(letters[0], false))
	s.await("paying claimed", 1)
	s.until("new work goes on", func() bool { // a process notices the end within seconds
		s.insert(`{"name": "OrderPlaced"}`, `{"order_id": "`+rand.Text()+`", "cents": 0}`)
		return s.count("paying claimed") > 1
	})
}

func TestRestore_HoldsDelayedMessagesAndJobs(t *testing.T) {
	s := setup(t).shop()
	billAndPay(s, "orders", "invoices")
	oncebox.AddJob(s.Service, jobs.Config{Name: "counting", Every: time.Second}, func(ctx context.Context, tx pgx.Tx, _ time.Time) error { return write(ctx, tx, "counted") })
	require.NoError(t, pgx.BeginFunc(t.Context(), s.db.Pool, func(tx pgx.Tx) error {
		return s.PublishTx(t.Context(), tx, "invoices", Invoiced{"in the backup"}, func(m *outbox.Message) { m.Delay = time.Millisecond })
	}))
	s.beginRestore()
	s.start()
	publishAs(s, time.Now().Add(-restoredAgo-time.Minute), "orders", OrderPlaced{"due after the restore began", 120})
	s.await("billing claimed", 1)
	s.exec(`UPDATE ` + s.db.Schema + `.outbox_delayed SET due_at = now()`)
	for since, paid := time.Now(), 1; time.Since(since) < 3*time.Second; paid++ { // as long as three times of the job, and three polls
		publishAs(s, time.Now(), "invoices", Invoiced{rand.Text()})
		s.await("paying claimed", paid)
	}
	require.Len(t, s.column(`SELECT message_id FROM `+s.db.Schema+`.outbox_delayed`), 2)
	require.NotContains(t, s.book(), "counted")

	s.endRestore()
	s.awaitHeld("paying", 1)
	s.until("the rest goes on", func() bool {
		return slices.Contains(s.book(), "counted") && slices.Contains(s.book(), "paid due after the restore began")
	})
	require.NotContains(t, s.book(), "paid in the backup")
}

func TestRestore_HoldsATimeoutWhoseAnswerIsStillToBeReplayed(t *testing.T) {
	m := startMarket(t, receivesInTx, neverFails)
	reserve := m.buy("o1")
	require.NoError(t, m.stop())
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(m.Store()), time.Now(), true))
	m.exec(`UPDATE ` + m.db.Schema + `.saga_timer SET due_at = '2020-01-01'`)

	m = marketOn(m.bed)
	receivesInTx(m, neverFails)
	m.start()
	m.until("a runner has looked at the timeout", func() bool {
		return len(m.column(`SELECT '' FROM `+m.db.Schema+`.saga_timer WHERE due_at BETWEEN now() AND now() + interval '10 seconds'`)) == 1
	})
	m.reaches("o1", store.SagaRunning)
	m.deliver(reserve)
	m.await("answering claimed", 1)
	require.Empty(t, m.letters("answering"))
	require.NotContains(t, m.book(), "rejected o1")
}

func TestRestore_HoldsTheRetriesOfTheBackup(t *testing.T) {
	b := setup(t)
	var fails atomic.Bool
	deploy := func() *shop[pgx.Tx] {
		s := b.shop()
		oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
			if fails.Load() {
				return dedup.RetryAfter(errors.New("no account yet"), time.Hour)
			}
			return notePlaced(ctx, tx, o)
		})
		s.start()
		return s
	}
	fails.Store(true)
	s := deploy()
	send(s, "orders", OrderPlaced{"o1", 1})
	deferred := b.db.Schema + ".inbox_deferred"
	b.until("it is deferred", func() bool { return len(b.column(`SELECT '' FROM `+deferred)) == 1 })
	require.NoError(t, s.stop())
	fails.Store(false)
	b.exec(`UPDATE ` + deferred + ` SET due = '2020-01-01'`)
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(s.Store()), time.Now(), true))

	s = deploy()
	b.until("it is put back", func() bool {
		return len(b.column(`SELECT '' FROM `+deferred+` WHERE due BETWEEN now() AND now() + interval '10 seconds'`)) == 1
	})
	require.Empty(t, b.book())
	s.endRestore()
	s.await("billing claimed", 1)
}

func TestRestore_ToBeforeAChangeOfKeysSaysThatEventsGetOtherIDs(t *testing.T) {
	b := setup(t)
	deploy := func(rekeyed bool) *shop[pgx.Tx] {
		s := b.shop()
		if rekeyed {
			oncebox.Describe(s.Service, oncebox.Type[OrderPlaced]{Key: func(o OrderPlaced) string { return "shop/" + o.OrderID }})
		}
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		return s
	}
	s := deploy(false)
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("billing claimed", 1)
	require.NoError(t, s.stop())
	require.ErrorContains(t, deploy(true).try(), "Take a backup once it runs")
	s.beginRestore()
	require.ErrorContains(t, deploy(true).try(), "The restore that is under way replays")
}

const goneBackLine = "the database seems to have gone back"

func TestRestore_ThatNobodyHasBegunIsNoticedByTheBrokersPosition(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"NATS", "Kafka"} {
		if on, has := brokers[name]; has {
			t.Run(name, func(t *testing.T) { noticesItsBrokerAhead(t, on(t)) })
		}
	}
}

func noticesItsBrokerAhead(t *testing.T, on broker.Broker) {
	b, name, topic := setup(t), own("billing"), own("orders")
	deploy := func() *shop[pgx.Tx] {
		s := open(b, b.database(), b.config(on))
		oncebox.Handle(s.Service, name, topic, notePlaced)
		s.start()
		return s
	}
	s := deploy()
	send(s, topic, OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1})
	s.await(name+" claimed", 2)
	require.NoError(t, s.stop())
	require.NoError(t, deploy().stop())
	require.NotContains(t, b.log.String(), goneBackLine)

	goBack := func() {
		b.exec(`UPDATE `+b.db.Schema+`.consumer_contract SET terms = convert_to(regexp_replace(convert_from(terms, 'UTF8'), '"seen":"[^"]*"', $1), 'UTF8')`,
			`"seen":"`+time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)+`"`)
		b.exec(`UPDATE ` + b.db.Schema + `.report SET at = at - interval '1 hour'`)
	}
	goBack()
	s = deploy()
	require.Contains(t, b.log.String(), goneBackLine)
	require.Contains(t, s.needs()[triage.GoneBack], "has acked messages after")
	require.NoError(t, s.stop())

	goBack()
	require.NoError(t, servicestate.DeclareRestore(t.Context(), roles.Of(s.Store()), time.Now(), true))
	require.NotContains(t, deploy().needs(), triage.GoneBack)
}

func TestRestore_ThatNobodyHasBegunIsNoticedInACopyOfTheTables(t *testing.T) {
	b := setup(t)
	billing := func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, "billing", "orders", notePlaced) }
	s := b.deploy(billing)
	require.NoError(t, s.stop())
	kept, err := s.Store().(store.Contracts).Contracts(t.Context())
	require.NoError(t, err)

	copied := &bed{t: t, db: pgtest.Migrated(t)}
	for _, one := range kept {
		copied.exec(`INSERT INTO `+copied.db.Schema+`.consumer_contract (name, revision, terms) VALUES ($1, $2, $3)`, one.Consumer, one.Revision, one.Terms)
	}
	require.NotContains(t, b.deploy(billing).needs(), triage.GoneBack)
	s = copied.deploy(billing)
	require.Contains(t, s.needs()[triage.GoneBack], "it is a copy")
	require.NoError(t, s.stop())
	require.NoError(t, servicestate.EndRestore(t.Context(), roles.Of(s.Store()), time.Now()))
	require.NotContains(t, copied.deploy(billing).needs(), triage.GoneBack)
}
