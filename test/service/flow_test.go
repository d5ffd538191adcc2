package service_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

type Booked struct {
	ID      string `json:"id" once:"key,nofingerprint"`
	Account string `json:"account" once:"order"`
}

type SubscriptionChanged struct {
	EventID      string    `json:"event_id" once:"key,nofingerprint"`
	Subscription string    `json:"subscription" once:"order"`
	At           time.Time `json:"at" once:"version"`
}

func noteBooked(fails func(Booked) error) func(context.Context, pgx.Tx, Booked) error {
	return func(ctx context.Context, tx pgx.Tx, b Booked) error {
		if err := fails(b); err != nil {
			return err
		}
		return write(ctx, tx, b.ID)
	}
}

func TestService_DefersAFailureAndHoldsItsKeyUntilARedriveThatNeedsNoRelay(t *testing.T) {
	b := setup(t)
	var mended atomic.Bool
	config := b.config(tables())
	config.NoRelay = true
	s := open(b, b.database(), config)
	oncebox.Handle(s.Service, "books", "bookings", noteBooked(func(one Booked) error {
		if one.ID == "a1" && !mended.Load() {
			return errors.New("no such account")
		}
		return nil
	}))
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead, c.Defer.PollEvery = consumer.HoldKey, 50*time.Millisecond })
	s.start()
	b.exec(`INSERT INTO public.watermill_bookings (payload)
		SELECT convert_to(json_build_object('id', id, 'account', left(id, 1))::text, 'UTF8') FROM unnest('{a1,a2,b1,a3,b2}'::text[]) AS id`)
	s.await("books dead", 1)
	s.await("books claimed", 2)
	require.Equal(t, []string{"b1", "b2"}, b.book())

	mended.Store(true)
	letters, err := s.Store().ListLetters(t.Context(), store.LetterQuery{}, 10)
	require.NoError(t, err)
	_, err = s.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "operator", Why: "mended"}})
	require.NoError(t, err)
	s.await("books claimed", 5)
	require.Equal(t, []string{"b1", "b2", "a1", "a2", "a3"}, b.book())
}

type revision struct {
	Event   string `json:"event" once:"key,nofingerprint"`
	ID      int    `json:"id" once:"order"`
	Version int    `json:"version" once:"version"`
}

type sharedRevision struct {
	Event   string `json:"event" once:"key,nofingerprint"`
	ID      int    `json:"id" once:"order"`
	Version int    `json:"version" once:"version=plan"`
}

func TestService_TypesShareVersionsOnlyByName(t *testing.T) {
	type (
		CustomerChanged revision
		InvoiceChanged  revision
		PlanClosed      sharedRevision
		PlanChanged     sharedRevision
	)
	b := setup(t)
	s := b.shop()
	oncebox.Handle(s.Service, "all", "events", func(ctx context.Context, tx pgx.Tx, c CustomerChanged) error { return write(ctx, tx, c.Event) })
	oncebox.Handle(s.Service, "all", "events", func(ctx context.Context, tx pgx.Tx, c InvoiceChanged) error { return write(ctx, tx, c.Event) })
	oncebox.Handle(s.Service, "all", "events", func(ctx context.Context, tx pgx.Tx, c PlanClosed) error { return write(ctx, tx, c.Event) })
	oncebox.Handle(s.Service, "all", "events", func(ctx context.Context, tx pgx.Tx, c PlanChanged) error { return write(ctx, tx, c.Event) })
	s.start()
	send(s, "events", CustomerChanged{"customer", 17, 9})
	send(s, "events", InvoiceChanged{"invoice", 17, 1})
	send(s, "events", PlanClosed{"closed", 17, 6})
	send(s, "events", PlanChanged{"changed", 17, 5})
	s.await("all stale", 1)
	require.ElementsMatch(t, []string{"customer", "invoice", "closed"}, b.book())
}

func TestService_EachTenantHasVersionsAndOrderingKeysOfItsOwn(t *testing.T) {
	type changed revision
	inTenants := oncebox.Type[changed]{Tenant: func(c changed) string { return c.Event[:1] }}
	note := func(ctx context.Context, tx pgx.Tx, c changed) error { return write(ctx, tx, c.Event) }
	b := setup(t)
	s := b.shop()
	oncebox.Describe(s.Service, inTenants)
	oncebox.Handle(s.Service, "all", "events", note)
	s.start()
	send(s, "events", changed{"a7", 17, 7}, changed{"z1", 17, 1}, changed{"a6", 17, 6})
	s.await("all claimed", 2)
	s.await("all stale", 1)
	require.ElementsMatch(t, []string{"a7", "z1"}, b.book())
	sent, err := s.Encode(changed{"a8", 17, 8})
	require.NoError(t, err)
	require.Equal(t, dedup.JoinParts("a", "17"), sent.Metadata.Get(outbox.MetadataKey))

	mixed := b.shop()
	oncebox.Describe(mixed.Service, inTenants)
	oncebox.Handle(mixed.Service, "mixed", "events", note)
	oncebox.Handle(mixed.Service, "mixed", "events", noteBooked(nil))
	require.ErrorContains(t, mixed.Run(t.Context()), "has a Tenant")
}

func TestService_KeepsTenantsApartInEachProcessorOfCQRS(t *testing.T) {
	type changed struct {
		Tenant  string `json:"tenant"`
		ID      string `json:"id" once:"key,nofingerprint"`
		Account string `json:"account" once:"order"`
		Version int    `json:"version" once:"version"`
	}
	b := setup(t)
	s := b.shop()
	oncebox.Describe(s.Service, oncebox.Type[changed]{Tenant: func(c changed) string { return c.Tenant }})
	note := func(by string) func(context.Context, *changed) error {
		return func(ctx context.Context, c *changed) error { return noteIn(ctx, by, c.Tenant, c.ID) }
	}
	events, groups, commands := s.Events(), s.EventGroups(), s.Commands()
	event, group, command := cqrs.NewEventHandler("e", note("e")), cqrs.NewGroupEventHandler(note("g")), cqrs.NewCommandHandler("c", note("c"))
	s.start()
	// The second has the first's key and a lower version, the third is a duplicate, and the last is stale.
	for _, one := range []changed{{"a", "1", "17", 7}, {"z", "1", "17", 1}, {"z", "1", "17", 1}, {"a", "2", "17", 6}} {
		msg := func() *message.Message { return message.NewMessage(watermill.NewUUID(), nil) }
		require.NoError(t, events(cqrs.EventProcessorOnHandleParams{Handler: event, Event: &one, Message: msg()}))
		require.NoError(t, groups(cqrs.EventGroupProcessorOnHandleParams{GroupName: "g", Handler: group, EventName: "changed", Event: &one, Message: msg()}))
		require.NoError(t, commands(cqrs.CommandProcessorOnHandleParams{Handler: command, Command: &one, Message: msg()}))
	}
	require.ElementsMatch(t, []string{"e a 1", "e z 1", "g a 1", "g z 1", "c a 1", "c z 1"}, b.book())
}

func TestEvents_RefuseAnOrderThatTheyCannotHold(t *testing.T) {
	s := setup(t).shop()
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead = consumer.ContinueKey }, "agreed")
	events := s.Events()
	s.start()
	deliverTo := func(name string) error {
		handler := cqrs.NewEventHandler(name, func(ctx context.Context, _ *Booked) error { return noteIn(ctx, name) })
		return events(cqrs.EventProcessorOnHandleParams{Handler: handler, Event: &Booked{"a1", "a"}, Message: message.NewMessage(watermill.NewUUID(), nil)})
	}
	require.ErrorContains(t, deliverTo("silent"), "setting Defer.OnDead to consumer.ContinueKey")
	require.NoError(t, deliverTo("agreed"))
	require.Equal(t, []string{"agreed"}, s.book())
}

func TestService_SkipsWhatIsOlderThanTheVersionApplied(t *testing.T) {
	b := setup(t)
	s := b.shop()
	oncebox.Handle(s.Service, "plans", "events", func(ctx context.Context, tx pgx.Tx, c SubscriptionChanged) error { return write(ctx, tx, c.EventID) })
	s.start()
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	send(s, "events",
		SubscriptionChanged{"canceled", "s1", noon}, SubscriptionChanged{"created", "s1", noon.Add(-time.Second)},
		SubscriptionChanged{"same second", "s1", noon}, SubscriptionChanged{"no time", "s1", time.Time{}},
		SubscriptionChanged{"other", "s2", noon.Add(-time.Hour)})
	s.await("plans claimed", 3)
	s.await("plans stale", 1)
	s.await("plans dead", 1)
	require.ElementsMatch(t, []string{"canceled", "same second", "other"}, b.book())
}

func TestService_RefusesAVersionOfNoEntity(t *testing.T) {
	type changed struct {
		ID      string `json:"id" once:"key,nofingerprint"`
		Version int    `json:"version" once:"version"`
	}
	s := setup(t).shop()
	oncebox.Handle(s.Service, "plans", "events", func(context.Context, pgx.Tx, changed) error { return nil })
	require.ErrorContains(t, s.Run(t.Context()), `tag the entity's ID with once:"order"`)
}

func TestService_RunsKeysAtOnceAndEachInOrderByOneSetting(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Postgres", "Kafka", "NATS", "RabbitMQ"} {
		if brokers[name] == nil { // a build tag has left it out
			continue
		}
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			inLanes(t, open(b, b.database(), b.config(brokers[name](t))), own("books"), own("bookings"))
		})
	}
}

// inLanes has b1 and c1 run at once, and a1 fail until they have. Their sender gives all the same key.
func inLanes(t *testing.T, s *shop[pgx.Tx], consumerName, topic string) {
	t.Helper()
	var together sync.WaitGroup
	var met atomic.Bool
	together.Add(2)
	oncebox.Handle(s.Service, consumerName, topic, noteBooked(func(one Booked) error {
		switch one.ID {
		case "b1", "c1":
			together.Done()
			together.Wait()
			met.Store(true)
		case "a1":
			if !met.Load() {
				return dedup.RetryAfter(errors.New("not yet"), 20*time.Millisecond)
			}
		}
		return nil
	}))
	s.Configure(func(c *oncebox.Settings) { c.Concurrency, c.MaxAttempts = 3, 10_000 }, consumerName)
	s.start()
	send(s, topic, Booked{"a1", "a"}, Booked{"a2", "a"}, Booked{"b1", "b"}, Booked{"a3", "a"}, Booked{"c1", "c"})
	s.await(consumerName+" claimed", 5)
	require.Equal(t, []string{"a1", "a2", "a3"}, s.column(`SELECT line FROM public.book WHERE line LIKE 'a%' ORDER BY number`))
}

func TestService_WithNoDeferStillRetriesWhatWasDeferred(t *testing.T) {
	b := setup(t)
	before, table := b.shop(), pgx.Identifier{b.db.Schema, "inbox_deferred"}.Sanitize()
	oncebox.Handle(before.Service, "books", "bookings", noteBooked(func(Booked) error { return dedup.RetryAfter(errors.New("closed"), time.Hour) }))
	before.start()
	send(before, "bookings", Booked{"a1", "a"})
	b.until("it is deferred", func() bool { return len(b.column(`SELECT n::text FROM `+table)) == 1 })
	require.NoError(t, before.stop())

	observer := b.shop()
	oncebox.Handle(observer.Service, "books", "bookings", noteBooked(func(Booked) error { return nil }))
	observer.Configure(func(c *oncebox.Settings) { c.Mode = dedup.Observe })
	require.ErrorContains(t, observer.Run(t.Context()), "Mode: it has deferred messages")

	s := b.shop()
	var failed atomic.Bool
	oncebox.Handle(s.Service, "books", "bookings", noteBooked(func(one Booked) error {
		if one.ID == "b1" && !failed.Swap(true) {
			return dedup.RetryAfter(errors.New("closed"), 100*time.Millisecond)
		}
		return nil
	}))
	s.Configure(func(c *oncebox.Settings) { c.NoDefer, c.Defer.PollEvery = true, 50*time.Millisecond })
	s.start()
	send(s, "bookings", Booked{"a2", "a"}, Booked{"b1", "b"}, Booked{"c1", "c"})
	s.await("books claimed", 2)
	b.exec(`UPDATE ` + table + ` SET due = now() WHERE due IS NOT NULL`)
	s.await("books claimed", 4)
	require.Equal(t, []string{"b1", "c1", "a1", "a2"}, b.book())
}

func TestCancel_WarnsOfAKeyWithoutItsTenant(t *testing.T) {
	b := setup(t)
	s := b.deploy(func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Describe(s, ofAcme)
		oncebox.Handle(s, "billing", "orders", nothing[OrderPlaced])
	})
	inTx := func(do func(pgx.Tx) error) { require.NoError(t, pgx.BeginFunc(t.Context(), s.db.Pool, do)) }
	inTx(func(tx pgx.Tx) error {
		return s.PublishTx(t.Context(), tx, "orders", OrderPlaced{OrderID: "o1"}, func(m *outbox.Message) { m.Delay = time.Hour })
	})
	for want, key := range []string{"o1", dedup.JoinParts("acme", "o1")} {
		inTx(func(tx pgx.Tx) error {
			canceled, err := s.CancelTx(t.Context(), tx, outbox.Delayed{Topic: "orders", Key: key})
			require.Equal(t, want, canceled)
			return err
		})
		require.Contains(t, b.log.String(), "ordering key without a tenant")
	}
}
