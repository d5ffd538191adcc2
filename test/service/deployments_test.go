package service_test

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// lastReport waits for a report, which a slow database takes only after the message that has caused it.
func (s *shop[Tx]) lastReport() (last store.Reported) {
	s.t.Helper()
	s.until("a report is stored", func() bool {
		reports, err := s.Store().Reports(s.t.Context(), 1)
		require.NoError(s.t, err)
		if len(reports) > 0 {
			last = reports[0]
		}
		return len(reports) > 0
	})
	return last
}

// hasRun stops a shop once it has handled an order and reported.
func hasRun(sh *shop[pgx.Tx]) {
	sh.await("billing claimed", 1)
	sh.lastReport()
	require.NoError(sh.t, sh.stop())
}

func TestHandle_KeepsTheClaimsOfAnExistingConsumer(t *testing.T) {
	b := setup(t)
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(t, err)
	sameOrder, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(t, err)
	former, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id"), Fingerprint: sameOrder})
	require.NoError(t, err)
	_, err = former.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(message.NewMessage("", []byte(`{"order_id": "o1", "cents": 1}`)))
	require.NoError(t, err)

	forgetful := b.shop()
	forgetful.lastReport()
	oncebox.Handle(forgetful.Service, "billing", "orders", notePlaced)
	require.ErrorContains(t, forgetful.Run(t.Context()), "Configure the Key and the Fingerprint that it had")

	sh := b.shop()
	s := sh.Service
	oncebox.Handle(s, "billing", "orders", notePlaced)
	s.Configure(func(c *oncebox.Settings) { c.Key, c.Fingerprint = consumer.JSONFields("order_id"), sameOrder }, "billing")
	sh.start()
	send(sh, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1})
	sh.await("billing claimed", 1)
	require.Equal(t, []string{"placed o2 1"}, b.book())
	require.Empty(t, sh.letters("billing"))
}

func TestRun_RefusesATenantThatIsAddedBesideAKey(t *testing.T) {
	b := setup(t)
	deploy := func(as oncebox.Type[OrderPlaced]) *shop[pgx.Tx] {
		sh := b.shop()
		oncebox.Describe(sh.Service, as)
		oncebox.Handle(sh.Service, "billing", "orders", notePlaced)
		sh.Configure(func(c *oncebox.Settings) { c.Key = consumer.JSONFields("order_id") })
		return sh
	}
	first := deploy(oncebox.Type[OrderPlaced]{})
	first.start()
	send(first, "orders", OrderPlaced{"o1", 1})
	hasRun(first)
	require.ErrorContains(t, deploy(ofAcme).Run(t.Context()), "now is Settings.Key within a Tenant", "it would forget its versions")
}

func TestRun_RefusesADeploymentThatWouldForgetItsClaims(t *testing.T) {
	b := setup(t)
	first := b.shop()
	oncebox.Handle(first.Service, "billing", "orders", notePlaced)
	first.start()
	b.insert(`{}`, `{"order_id": "o1", "cents": 1}`)
	hasRun(first)

	type Order OrderPlaced
	renamed := func() *shop[pgx.Tx] {
		s := b.shop()
		oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o Order) error { return notePlaced(ctx, tx, OrderPlaced(o)) })
		return s
	}
	require.ErrorContains(t, renamed().Run(t.Context()), `has handled ["OrderPlaced"], and now handles ["Order"]`)

	keyed := renamed()
	keyed.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() })
	require.ErrorContains(t, keyed.Run(t.Context()), "now takes them from a Key of its own")

	leased := b.shop()
	oncebox.HandleLeased(leased.Service, "billing", "orders", consumer.Manual(), func(context.Context, OrderPlaced) (int, error) { return 0, nil }, nil)
	require.ErrorContains(t, leased.Run(t.Context()), "changes between Handle and HandleLeased")

	type OrderPlaced struct {
		Number string `json:"number" once:"key,nofingerprint"`
	}
	rekeyed := b.shop()
	oncebox.Handle(rekeyed.Service, "billing", "orders", nothing[OrderPlaced])
	otherKey := rekeyed.Run(t.Context())
	require.ErrorContains(t, otherKey, `the key of "OrderPlaced" was "order_id", and now is "number"`)

	described := renamed()
	oncebox.Describe(described.Service, oncebox.Type[Order]{Name: "OrderPlaced"})
	described.start()
	b.insert(`{}`, `{"order_id": "o1", "cents": 1}`)
	described.await("billing duplicate", 1)
	require.Len(t, b.book(), 1)
	require.NoError(t, described.stop())

	accepted := b.shop()
	oncebox.Handle(accepted.Service, "billing", "orders", nothing[OrderPlaced])
	accepted.Configure(func(c *oncebox.Settings) { c.Accept = refusal.Names(otherKey) })
	accepted.start()
	b.insert(`{}`, `{"number": "1"}`)
	accepted.await("billing claimed", 1)
	require.NoError(t, accepted.stop())
}

// processing returns a shop whose consumer "billing" is a group of package cqrs with these handlers, or else the first alone.
func (b *bed) processing(group bool, names cqrs.JSONMarshaler, handlers ...cqrs.GroupEventHandler) (_ *shop[pgx.Tx], publish func(event any)) {
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	sh := open(b, b.database(), b.config(pubsub.Broker{Publisher: channel, Horizon: day}))
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NewSlogLogger(b.config(nil).Logger))
	require.NoError(b.t, err)
	sh.Go(router.Run)
	if group {
		processor, err := cqrs.NewEventGroupProcessorWithConfig(router, cqrs.EventGroupProcessorConfig{
			OnHandle: sh.EventGroups(), Marshaler: names,
			GenerateSubscribeTopic: func(cqrs.EventGroupProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
			SubscriberConstructor: func(cqrs.EventGroupProcessorSubscriberConstructorParams) (message.Subscriber, error) {
				return channel, nil
			},
		})
		require.NoError(b.t, err)
		require.NoError(b.t, processor.AddHandlersGroup("billing", handlers...))
	} else {
		processor, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
			OnHandle: sh.Events(), Marshaler: names,
			GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return "orders", nil },
			SubscriberConstructor:  func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) { return channel, nil },
		})
		require.NoError(b.t, err)
		require.NoError(b.t, processor.AddHandlers(billingHandler{handlers[0]}))
	}
	return sh, func(event any) {
		msg, err := names.Marshal(event)
		require.NoError(b.t, err)
		require.NoError(b.t, channel.Publish("orders", msg))
	}
}

type billingHandler struct{ cqrs.GroupEventHandler }

func (billingHandler) HandlerName() string { return "billing" }

var (
	onPlaced = cqrs.NewGroupEventHandler(func(ctx context.Context, o *OrderPlaced) error { return noteIn(ctx, "placed", o.OrderID) })
	onPaid   = cqrs.NewGroupEventHandler(func(ctx context.Context, o *OrderPaid) error { return noteIn(ctx, "paid", o.OrderID) })
	ofAcme   = oncebox.Type[OrderPlaced]{Tenant: func(OrderPlaced) string { return "acme" }}
)

func TestEvents_RefuseADeploymentThatWouldForgetItsClaims(t *testing.T) {
	for name, changed := range map[string]struct {
		group, toGroup bool
		key, toKey     consumer.Keyer
		to             oncebox.Type[OrderPlaced]
		names          func(any) string
		refusal        string
	}{
		"PathsOfKey":      {key: consumer.JSONFields("order_id"), toKey: consumer.JSONFields("order_id", "cents"), refusal: "Configure the Key that it had"},
		"Tenant":          {to: ofAcme, refusal: "within a Tenant. Earlier messages would be handled again"},
		"TenantOfGroup":   {group: true, toGroup: true, to: ofAcme, refusal: "was that of its type, and now is that of its type within a Tenant"},
		"TenantAndGroup":  {toGroup: true, to: ofAcme, refusal: "within a Tenant"},
		"TenantBesideKey": {key: consumer.JSONFields("order_id"), to: ofAcme, refusal: "now is Settings.Key within a Tenant"},
		"Name":            {names: cqrs.StructName, refusal: "let the marshaler's GenerateName return the former one"},
		"NamesOfGroup":    {group: true, toGroup: true, names: cqrs.StructName, refusal: "now is made without the name of its package"},
		"Key":             {to: oncebox.Type[OrderPlaced]{Key: func(o OrderPlaced) string { return "order/" + o.OrderID }}, refusal: "and now is Type.Key"},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			deploy := func(change bool, accepted ...string) *shop[pgx.Tx] {
				group, names, as := changed.group, cqrs.JSONMarshaler{}, oncebox.Type[OrderPlaced]{Name: "order.placed"}
				key := changed.key
				if change {
					key = cmp.Or(changed.toKey, key)
					group, names.GenerateName, as = changed.toGroup, changed.names, changed.to
				}
				sh, publish := b.processing(group, names, onPlaced)
				oncebox.Describe(sh.Service, as)
				sh.Configure(func(c *oncebox.Settings) { c.Key, c.Accept = key, accepted })
				sh.start()
				publish(OrderPlaced{"o1", 1})
				if len(accepted) > 0 {
					publish(OrderPlaced{"o2", 1})
				}
				return sh
			}
			hasRun(deploy(false))
			refused := deploy(true)
			b.until("it is refused, or handled again", func() bool { return strings.Contains(b.log.String(), changed.refusal) || len(b.book()) > 1 })
			require.NoError(t, refused.stop())
			require.Regexp(t, `handler of package cqrs is refused.*Configure Accept`, b.log.String(), "the service's own log has the name")
			back := deploy(false)
			back.await("billing duplicate", 1)
			require.NoError(t, back.stop())
			require.Equal(t, []string{"placed o1"}, b.book())
			deploy(true, refusal.NamesIn(b.log.String())...)
			b.until("it is accepted", func() bool { return slices.Contains(b.book(), "placed o2") })
		})
	}
}

func TestEventGroups_RefuseTypesOfWhichOnlyOneHasATenant(t *testing.T) {
	b := setup(t)
	sh, publish := b.processing(true, cqrs.JSONMarshaler{}, onPlaced, onPaid)
	oncebox.Describe(sh.Service, ofAcme)
	sh.start()
	publish(OrderPlaced{"o1", 1})
	sh.await("billing claimed", 1)
	publish(OrderPaid{"o1", 1})
	b.until("it is refused, or handled", func() bool { return strings.Contains(b.log.String(), "only one of the types") || len(b.book()) > 1 })
	require.Equal(t, []string{"placed o1"}, b.book())
}

func TestRun_LeavesANewTypeToTheDeploymentThatHandlesIt(t *testing.T) {
	b := setup(t)
	version := func(paying bool, attempts int) *shop[pgx.Tx] {
		s := b.shop()
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		if paying {
			oncebox.Handle(s.Service, "billing", "orders", notePaid)
		}
		s.Configure(func(c *oncebox.Settings) { c.MaxAttempts, c.Ignore = attempts, []string{"OrderShipped"} })
		s.start()
		return s
	}
	old := version(false, 1000)
	send(old, "orders", OrderShipped{"o1"}, OrderPlaced{"o1", 1})
	old.await("billing claimed", 1)
	require.NoError(t, version(true, 2).stop()) // the old process may get any message of the rollout
	send(old, "orders", OrderPaid{"o1", 1})
	old.await("billing failed", 1)
	require.NoError(t, old.stop())
	next := version(true, 2)
	next.await("billing claimed", 1)
	require.NoError(t, next.stop())
	require.Equal(t, []string{"placed o1 1", "paid o1 1"}, b.book())

	back := version(false, 2)
	send(back, "orders", OrderPaid{"o2", 1})
	redrive := func(by *shop[pgx.Tx]) {
		letters := by.letters("billing")
		require.Len(t, letters, 1)
		_, err := by.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "operator", Why: "deployed"}})
		require.NoError(t, err)
	}
	back.await("billing dead", 1)
	require.Contains(t, back.reasons("billing"), "finish the rollout")
	redrive(back)
	back.await("billing dead", 2)
	require.Contains(t, back.reasons("billing"), "has no handler")
	require.NoError(t, back.stop())
	next = version(true, 2)
	redrive(next)
	next.await("billing claimed", 1)
	require.Equal(t, "paid o2 1", b.book()[2])
}
