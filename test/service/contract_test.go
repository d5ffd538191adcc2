package service_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// refusalOf returns the error with which a deployment does not start.
func (b *bed) refusalOf(parts ...wiring) error {
	s := b.deployment(parts...)
	s.Go(func(context.Context) error { return errors.New("it has started") })
	return s.Run(b.t.Context())
}

var accepting = configured(func(c *oncebox.Settings) { c.KeysMayChange = true })

func TestContract_IsSignedBeforeTheFirstMessage(t *testing.T) {
	type byTime struct {
		credit
		At time.Time `once:"version"`
	}
	type byNumber struct {
		credit
		Seq int `once:"version"`
	}
	type renamed struct {
		credit
		Seq int `once:"version=Changed2"`
	}
	b := setup(t)
	s := b.deploy(bills[byTime]("Changed"))
	require.ErrorContains(t, b.refusalOf(bills[byNumber]("Changed"), accepting), `once:"version=Changed2"`)
	b.insert(`{}`, `{"id": "v1", "account": "a", "at": "2026-01-01T00:00:00Z"}`)
	s.await("billing claimed", 1)
	s = s.then(bills[renamed]("Changed"), accepting)
	b.insert(`{}`, `{"id": "v2", "account": "a", "seq": 2}`)
	s.await("billing claimed", 1)
	b.exec(`DELETE FROM ` + b.db.Schema + `.report`)
	s.then(bills[byTime]("Changed"))
}

func TestContract_RefusesAMistypedNameOrTopic(t *testing.T) {
	b := setup(t)
	as := func(name, topic string) wiring {
		return func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, name, topic, notePlaced) }
	}
	s := b.deploy(as("billing", "orders"))
	send(s, "orders", OrderPlaced{"o1", 1})
	hasRun(s)
	require.ErrorContains(t, b.refusalOf(as("biling", "orders")), `has the topic and types of consumer "billing"`)
	require.ErrorContains(t, b.refusalOf(as("billing", "ordres")), `now reads "ordres"`)
	require.Len(t, b.book(), 1)
	b.deploy(as("invoicing", "orders"))
	require.Contains(t, b.log.String(), "If that was renamed")
}

func TestContract_AdmitsOneOfTwoThatStartTogetherWithDifferentKeys(t *testing.T) {
	b := setup(t)
	ended := make(chan error)
	for _, one := range []wiring{bills[credit]("Paid"), bills[OrderPaid]("Paid")} {
		go func() { ended <- b.refusalOf(one) }()
	}
	both := errors.Join(<-ended, <-ended)
	require.ErrorContains(t, both, "it has started")
	require.ErrorContains(t, both, `the key of "Paid" was`)
}

func TestTags_RefuseAKeyThatIsOnlyTheEntityOfAVersion(t *testing.T) {
	type profile struct {
		Account string `once:"key,order,nofingerprint"`
		Seq     int    `once:"version"`
	}
	require.ErrorContains(t, setup(t).refusalOf(bills[profile]("Profile")), "its key is its entity")
}

type (
	basket[Item any] struct {
		ID    string `json:"id" once:"key"`
		Items []Item `json:"items" once:"same"`
	}
	plainItem struct{ SKU string }
	notedItem struct{ SKU, Note string }
	giftItem  struct {
		SKU  string
		Gift bool `json:",omitempty"`
	}
)

func TestContract_ADuplicateStaysOneWhenItsTypeGainsAField(t *testing.T) {
	b := setup(t)
	s := b.deploy(bills[basket[plainItem]]("Basket"))
	ends := func(payload, outcome string) {
		t.Helper()
		before := s.count("billing " + outcome)
		b.insert(`{"name": "Basket"}`, payload)
		s.await("billing "+outcome, before+1)
	}
	const first, second = `{"id": "o1", "items": [{"sku": "a"}]}`, `{"id": "o2", "items": [{"sku": "a", "note": "x"}]}`
	ends(first, "claimed")
	s = s.then(bills[basket[notedItem]]("Basket"))
	ends(first, "duplicate")
	ends(`{"id": "o1", "items": [{"sku": "b"}]}`, "dead")
	ends(second, "claimed")
	ends(`{"id": "o2", "items": [{"sku": "a", "note": "y"}]}`, "dead")
	s = s.then(bills[basket[giftItem]]("Basket"))
	ends(second, "duplicate")
	ends(`{"id": "o3", "items": [{"sku": "a"}]}`, "claimed")
	ends(`{"id": "o3", "items": [{"sku": "a", "gift": true}]}`, "dead")
	require.Len(t, b.book(), 3)
}

func TestContract_AWaitingPaymentSurvivesAnyChangeOfItsFingerprint(t *testing.T) {
	b := setup(t)
	pays := func(same func(OrderPlaced) any, answer error) wiring {
		return func(s *oncebox.Service[pgx.Tx]) {
			oncebox.Describe(s, oncebox.Type[OrderPlaced]{Same: same})
			oncebox.HandleLeased(s, "billing", "orders", consumer.Manual(), func(context.Context, OrderPlaced) (int, error) { return 0, answer },
				func(ctx context.Context, tx pgx.Tx, o OrderPlaced, _ int) error { return notePlaced(ctx, tx, o) })
			s.Configure(func(c *oncebox.Settings) { c.MaxAttempts = 1000 })
		}
	}
	s := b.deploy(pays(func(o OrderPlaced) any { return o.Cents }, dedup.NoEffect(errors.New("status 503"))))
	send(s, "orders", OrderPlaced{"o1", 1})
	s.await("billing failed", 2)
	require.ErrorContains(t, b.refusalOf(pays(nil, nil)), "can't compute the former")
	s = s.then(pays(nil, nil), accepting)
	b.until("it has ended", func() bool { return s.count("billing claimed")+s.count("billing dead") > 0 })
	require.Equal(t, []string{"placed o1 1"}, b.book())
}

func TestContract_ANewTypeKeepsItsPlaceInARollout(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]consumer.Keyer{"by tags": nil, "with a Key": consumer.JSONFields("id")} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			patient := configured(func(c *oncebox.Settings) { c.MaxAttempts, c.Key = 1000, key })
			old := b.deploy(bills[credit]("Credited"), patient, ignoring("Frozen"))
			newer := []wiring{bills[credit]("Credited"), patient, bills[freeze]("Frozen")}
			require.NoError(t, b.deploy(newer...).stop()) // the old process may get any message of the rollout
			b.post("Frozen", "f1", "a")
			b.post("Credited", "c2", "a")
			b.post("Credited", "c3", "b")
			old.await("billing claimed", 1)
			require.Equal(t, []string{"{c3 b}"}, b.book())
			old.then(newer...).await("billing claimed", 2)
			require.Equal(t, []string{"{c3 b}", "{f1 a}", "{c2 a}"}, b.book())
		})
	}
}

func TestContract_ADeferredMessageOutlivesItsHandler(t *testing.T) {
	b := setup(t)
	s := b.deploy(bills[credit]("Credited", "c1"), bills[freeze]("Frozen"), holdsKeys)
	b.post("Credited", "c1", "a")
	b.post("Frozen", "f2", "a")
	b.post("Credited", "c3", "a")
	s.await("billing deferred", 2)
	s = s.then(bills[credit]("Credited"), holdsKeys, ignoring("Frozen"))
	s.redriveWith("a bug")
	s.await("billing dead", 1)
	s = s.then(bills[credit]("Credited"), bills[freeze]("Frozen"), holdsKeys)
	s.redriveWith("has no handler")
	b.until("all have run", func() bool { return len(b.book()) == 3 })
	require.Equal(t, []string{"{c1 a}", "{f2 a}", "{c3 a}"}, b.book())
}

func TestContract_AnEarlierConsumerWithoutDeferralGoesOnSkipping(t *testing.T) {
	b := setup(t)
	noDefer := configured(func(c *oncebox.Settings) { c.NoDefer = true })
	s := b.deployment(billsOrders, noDefer)
	require.NoError(t, s.Store().ReportConsumer(t.Context(), store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: "billing", Retention: consumer.DefaultRetention}, Clock: time.Now(),
		Settings: store.Settings{Path: "transactional", Types: "OrderPlaced\t\"order_id\""},
	}))
	s.start()
	b.post("Frozen", "f1", "a")
	b.post("shop.order.placed", "o1", "a")
	s.await("billing dead", 1)
	require.Equal(t, 1, s.count("billing ignored"))
	s = s.then(billsOrders, noDefer, ignoring("Frozen"))
	b.post("Credited", "c1", "a")
	s.await("billing dead", 1)
}

func TestContract_ReportsStandInWithoutItsTable(t *testing.T) {
	b := setup(t)
	b.exec(`DROP TABLE ` + b.db.Schema + `.consumer_contract`)
	s := b.deploy(billsOrders)
	send(s, "orders", OrderPlaced{"o1", 1})
	hasRun(s)
	require.Contains(t, b.log.String(), "no contracts are stored")
	require.ErrorContains(t, b.refusalOf(bills[credit]("OrderPlaced")), `the key of "OrderPlaced" was`)
}
