package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/refusal"
)

// refusalOf returns the error with which a deployment does not start.
func (b *bed) refusalOf(parts ...wiring) error {
	s := b.deployment(parts...)
	s.Go(func(context.Context) error { return errors.New("it has started") })
	return s.Run(b.t.Context())
}

// accepted returns a deployment that also has the names which its refusal prints.
func (b *bed) accepted(parts ...wiring) wiring {
	names := refusal.Names(b.refusalOf(parts...))
	require.NotEmpty(b.t, names)
	return func(s *oncebox.Service[pgx.Tx]) {
		for _, add := range parts {
			add(s)
		}
		s.Configure(func(c *oncebox.Settings) { c.Accept = names })
	}
}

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
	refused := b.refusalOf(bills[byNumber]("Changed"))
	require.ErrorContains(t, refused, `once:"version=Changed2"`)
	require.Empty(t, refusal.Names(refused), "no program can accept that")
	b.insert(`{}`, `{"id": "v1", "account": "a", "at": "2026-01-01T00:00:00Z"}`)
	s.await("billing claimed", 1)
	s = s.then(b.accepted(bills[renamed]("Changed")))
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
	require.ErrorContains(t, b.refusalOf(as("invoicing", "orders")), "If that was renamed")
	b.deploy(as("billing", "orders"))
	require.ErrorContains(t, b.refusalOf(as("invoicing", "orders")), "If that was renamed", "in a rolling deployment")
	b.deploy(as("billing", "orders-us"))
	require.Contains(t, b.log.String(), "If this one replaces it")
}

func TestContract_ASecondServiceStartsWhileTheFirstIsDown(t *testing.T) {
	b := setup(t)
	first := b.deploy(reads[OrderPlaced]("auditing"))
	send(first, "orders", OrderPlaced{"o1", 1})
	first.await("auditing claimed", 1)
	require.NoError(t, first.stop())
	require.ErrorContains(t, b.refusalOf(billsOrders), `Configure Beside: []string{"auditing"}`)

	beside := func(s *oncebox.Service[pgx.Tx]) {
		s.Configure(func(c *oncebox.Settings) { c.Beside = []string{"auditing"} })
	}
	second := b.deploy(billsOrders, beside)
	hasRun(second)
	moved := func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, "billing", "sales", notePlaced) }
	require.ErrorContains(t, b.refusalOf(moved, beside), `now reads "sales"`, "the setting allows nothing else")
	shared := func(s *oncebox.Service[pgx.Tx]) {
		s.Configure(func(c *oncebox.Settings) { c.Beside = []string{"auditing", "billing"} })
	}
	require.ErrorContains(t, b.refusalOf(billsOrders, shared), "Beside: names the consumer itself")
}

// reads adds a consumer of "orders" that does nothing with a T.
func reads[T any](consumer string) wiring {
	return func(s *oncebox.Service[pgx.Tx]) { oncebox.Handle(s, consumer, "orders", nothing[T]) }
}

func TestContract_RefusesATypeThatMovesToAnotherConsumer(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsOrders, reads[OrderPaid]("billing"), reads[OrderShipped]("billing"))
	send(s, "orders", OrderPaid{"o1", 1})
	s.await("billing claimed", 1)
	b.until("the contract knows of the message", func() bool { return strings.Contains(b.contractOf("billing"), `"had":["OrderPaid"]`) })
	const refusal = `takes over the type "OrderPaid" from consumer "billing"`
	require.ErrorContains(t, b.refusalOf(billsOrders, reads[OrderPaid]("thanking")), refusal)
	s = s.then(billsOrders, reads[OrderShipped]("shipping")) // that type has had no message
	require.ErrorContains(t, b.refusalOf(billsOrders, reads[OrderShipped]("shipping"), reads[OrderPaid]("shipping")), refusal)
	require.ErrorContains(t, b.refusalOf(reads[OrderPaid]("thanking")), refusal)
	require.Zero(t, s.count("shipping claimed"))
}

func TestContract_ATypeWhoseMoveWasAcceptedIsAckedByItsFormerConsumer(t *testing.T) {
	b := setup(t)
	before := []wiring{billsOrders, bills[OrderPaid]("OrderPaid")}
	s := b.deploy(before...)
	require.Equal(t, "claimed", s.outcomeOf(`{"name": "OrderPaid"}`, sale))
	s = s.then(b.accepted(billsOrders, reads[OrderPaid]("thanking")))
	require.Equal(t, "ignored", s.outcomeOf(`{"name": "OrderPaid"}`, `{"order_id": "o2", "cents": 1}`), "a rollback would run a kept copy")
}

func TestContract_ARemovedHandlerLeavesNothingToADeploymentThatHasStopped(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsOrders, bills[OrderPaid]("OrderPaid"), reads[OrderPaid]("thanking")).then(billsOrders, reads[OrderPaid]("thanking"))
	require.Equal(t, "dead", s.outcomeOf(`{"name": "OrderPaid"}`, sale))
	require.Zero(t, s.count("billing failed"))
}

func TestContract_RefusesATypeThatLeavesAnObserver(t *testing.T) {
	b := setup(t)
	observes := configured(func(c *oncebox.Settings) { c.Mode = dedup.Observe })
	s := b.deploy(billsOrders, reads[OrderPaid]("billing"), observes)
	send(s, "orders", OrderPaid{"o1", 1})
	s.lastReport()
	require.ErrorContains(t, b.refusalOf(billsOrders, observes, reads[OrderPaid]("thanking")), "takes over")
}

func TestContract_RefusesTheRenameOfAnObserver(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsOrders, configured(func(c *oncebox.Settings) { c.Mode = dedup.Observe }))
	send(s, "orders", OrderPlaced{"o1", 1})
	hasRun(s)
	require.ErrorContains(t, b.refusalOf(reads[OrderPlaced]("invoicing")), `has the topic and types of consumer "billing"`)
	require.ErrorContains(t, b.refusalOf(billsOrders), "it has started", "under its own name")
	require.Len(t, b.book(), 1)
}

func (b *bed) contractOf(consumer string) string {
	return strings.Join(b.column(`SELECT convert_from(terms, 'UTF8') FROM `+b.db.Schema+`.consumer_contract WHERE name = '`+consumer+`'`), "")
}

func TestContract_APreviewChangesNothingForAConsumerThatRuns(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsOrders)
	b.insert(`{}`, `{"order_id": "o1", "cents": 1}`)
	s.await("billing claimed", 1)
	b.deploy(reads[OrderPlaced]("preview"), reads[OrderShipped]("preview"), func(s *oncebox.Service[pgx.Tx]) {
		s.Configure(func(c *oncebox.Settings) { c.Beside = []string{"billing"} }, "preview")
	})
	s = s.then(billsOrders)
	b.insert(`{}`, `{"order_id": "o2", "cents": 1}`)
	b.until("it has ended", func() bool { return s.count("billing claimed")+s.count("billing dead") > 0 })
	require.Len(t, b.book(), 2)
}

func TestContract_APreviewThatHasEndedStopsCounting(t *testing.T) {
	b := setup(t)
	advance := b.db.Clock()
	require.NoError(t, b.deploy(reads[OrderPaid]("preview"), reads[OrderShipped]("preview")).stop())
	s := b.deploy(billsOrders)
	b.insert(`{}`, `{"order_id": "o1", "cents": 1}`)
	send(s, "orders", OrderShipped{"o1"})
	s.await("billing dead", 1)
	s.await("billing ignored", 1)
	require.Contains(t, s.reasons("billing"), `those of consumer "preview"`)

	require.NoError(t, s.stop())
	require.NoError(t, advance(t.Context(), 5*time.Minute))
	s = b.deploy(billsOrders)
	b.insert(`{}`, `{"order_id": "o2", "cents": 1}`)
	b.insert(`{"name": "OrderShipped"}`, `{"order_id": "o2"}`)
	s.await("billing dead", 1)
	s.await("billing claimed", 1)
	require.Contains(t, s.reasons("billing"), `"OrderShipped" has no handler`)
}

func TestContract_AMemberKeepsItsKeysAndVersionsUnderAnotherName(t *testing.T) {
	type party = struct {
		Ref string `json:"ref" once:"key"`
	}
	type before struct {
		Account string `json:"account_id" once:"order"`
		Seq     int    `json:"seq" once:"key,version"`
		Party   party  `json:"party"`
		Cents   int    `json:"total_cents" once:"same"`
	}
	type respelled struct {
		Account string `json:"accountId" once:"order"`
		Seq     int    `json:"Seq" once:"key,version"` // it now sorts first
		Party   party  `json:"party"`
		Cents   int    `json:"totalCents" once:"same"`
	}
	type renamed struct {
		Account string `json:"customer" once:"order,was=account_id"`
		Seq     int    `json:"number" once:"key,version,was=seq"`
		Party   party  `json:"who" once:"was=party"`
		Cents   int    `json:"amount" once:"same,was=total_cents,was=sum"`
	}
	type moved struct {
		Account string `json:"customer" once:"order"`
		Seq     int    `json:"number" once:"key,version"`
		Party   party  `json:"who"`
		Cents   int    `json:"amount" once:"same"`
	}
	b := setup(t)
	s := b.deploy(bills[before]("Changed"))
	ends := func(outcome, form string, seq int) {
		t.Helper()
		count := s.count("billing " + outcome)
		b.insert(`{}`, fmt.Sprintf(form, seq))
		s.await("billing "+outcome, count+1)
	}
	const first = `{"account_id": "a", "seq": %d, "party": {"ref": "r"}, "total_cents": 1}`
	ends("claimed", first, 5)
	require.ErrorContains(t, b.refusalOf(bills[moved]("Changed")), "was=NAME")
	for i, next := range []struct {
		wiring
		form string
	}{
		{bills[respelled]("Changed"), `{"accountId": "a", "Seq": %d, "party": {"ref": "r"}, "totalCents": 1}`},
		{bills[renamed]("Changed"), `{"customer": "a", "number": %d, "who": {"ref": "r"}, "amount": 1}`},
	} {
		s = s.then(next.wiring)
		ends("duplicate", next.form, 5+i)
		ends("duplicate", first, 5)
		ends("stale", next.form, 1+i)
		ends("claimed", next.form, 6+i)
	}
	ends("duplicate", `{"customer": "a", "number": %d, "who": {"ref": "r"}, "sum": 1}`, 7)
	require.NotContains(t, b.log.String(), "differs from an earlier deployment")
	require.Len(t, b.book(), 3)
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
	s = s.then(b.accepted(pays(nil, nil)))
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

func TestContract_AServiceDoesNotStartWithoutItsTable(t *testing.T) {
	b := setup(t)
	b.exec(`DROP TABLE ` + b.db.Schema + `.consumer_contract`)
	require.ErrorContains(t, b.refusalOf(billsOrders), "oncebox migrate up")
}

func TestObserve_GivesTheEventsOfAReusedKeyIDsOfTheirOwn(t *testing.T) {
	b := setup(t)
	s := b.deploy(configured(func(c *oncebox.Settings) { c.Mode = dedup.Observe }), func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
			return oncebox.Publish(ctx, "invoices", OrderPaid(o))
		})
	})
	send(s, "orders", OrderPlaced{"first", 1}, OrderPlaced{"o1", 1}, OrderPlaced{"o1", 2}, OrderPlaced{"o1", 1})
	var ids []string
	b.until("all have published", func() bool {
		ids = b.column(`SELECT message_id FROM ` + b.db.Schema + `.outbox WHERE topic = 'invoices' ORDER BY id`)
		return len(ids) == 4
	})
	require.NotEqual(t, ids[1], ids[2], "another message")
	require.Equal(t, ids[1], ids[3], "a duplicate")
}

func TestContract_RefusesOtherKeysThanItsObserverHad(t *testing.T) {
	type byCents struct {
		Cents int64 `json:"cents" once:"key"`
	}
	b := setup(t)
	s := b.deploy(billsOrders, configured(func(c *oncebox.Settings) { c.Mode = dedup.Observe }))
	send(s, "orders", OrderPlaced{"o1", 1})
	hasRun(s)
	for says, next := range map[string][]wiring{
		`the key of "OrderPlaced" was "order_id"`: {bills[byCents]("OrderPlaced")},
		`now handles ["Sold"] instead`:            {bills[OrderPaid]("Sold")},
		"now takes them from a Key of its own":    {billsOrders, keyed(consumer.JSONFields("order_id"))},
	} {
		require.ErrorContains(t, b.refusalOf(next...), says)
	}
	require.NoError(t, b.deploy(b.accepted(bills[byCents]("OrderPlaced"))).stop())
	b.deploy(bills[byCents]("OrderPlaced"))
}

// aliased adds a consumer of "orders" for a T with these aliases.
func aliased[T any](consumer string, aliases ...string) wiring {
	return func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Describe(s, oncebox.Type[T]{Aliases: aliases})
		reads[T](consumer)(s)
	}
}

func TestContract_RefusesMessagesThatComeToOtherClaimsByAnotherName(t *testing.T) {
	for name, change := range map[string]struct {
		metadata string
		from     wiring
		to       []wiring
		says     string
	}{
		"a guess":           {`{"__TypeId__": "com.shop.OrderPlaced"}`, reads[OrderPlaced]("billing"), []wiring{aliased[OrderPaid]("invoicing", "com.shop.OrderPlaced")}, `consumer "billing"`},
		"to all types":      {`{"name": "OrderPlaced"}`, reads[OrderPlaced]("billing"), []wiring{aliased[OrderPaid]("invoicing", "*")}, `consumer "billing"`},
		"from all types":    {`{"name": "OrderPaid"}`, aliased[OrderPlaced]("billing", "*"), []wiring{reads[OrderPaid]("invoicing")}, `consumer "billing"`},
		"a handler instead": {`{"name": "OrderPaid"}`, aliased[OrderPlaced]("billing", "*"), []wiring{aliased[OrderPlaced]("billing", "*"), reads[OrderPaid]("billing")}, `as "OrderPlaced"`},
		"an alias":          {`{"name": "sold"}`, aliased[OrderPlaced]("billing", "sold"), []wiring{reads[OrderPlaced]("billing"), aliased[OrderPaid]("invoicing", "sold")}, "takes over"},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			s := b.deploy(change.from)
			require.Equal(t, "claimed", s.outcomeOf(change.metadata, sale))
			b.until("the contract knows of the message", func() bool { return strings.Contains(b.contractOf("billing"), `"had"`) })
			hasRun(s)
			require.ErrorContains(t, b.refusalOf(change.to...), change.says)
			b.deploy(b.accepted(change.to...))
		})
	}
}
