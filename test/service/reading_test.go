package service_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// The real releases run in test/random/histories. These tests store what each leaves behind.

// ranLeniently stores the report of a consumer of release a31056e4.
func (b *bed) ranLeniently(of store.Consumer, types string) {
	of.Retention = consumer.DefaultRetention
	require.NoError(b.t, b.deployment().Store().ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{1}, Consumer: of, Clock: time.Now(), Settings: store.Settings{Path: "transactional", Topics: "orders", Types: types},
	}))
}

const placedByID = "OrderPlaced\t\"order_id\""

// ranGuessing runs a deployment, and leaves of its contracts what release e0af4f26 stores.
func (b *bed) ranGuessing(parts ...wiring) {
	require.NoError(b.t, b.deploy(parts...).stop())
	b.exec(`UPDATE ` + b.db.Schema + `.consumer_contract
		SET terms = convert_to(regexp_replace(convert_from(terms, 'UTF8'), ',"(reading|since|seen|stopped)":("[^"]*"|true)', '', 'g'), 'UTF8')`)
}

func reading(rules oncebox.Reading) wiring {
	return configured(func(c *oncebox.Settings) { c.Reading = rules })
}

// outcomeOf sends a message, and returns what "billing" has done with it.
func (s *shop[Tx]) outcomeOf(metadata, payload string) (outcome string) {
	s.t.Helper()
	before := make(map[string]int)
	for _, one := range []string{"claimed", "duplicate", "dead", "ignored"} {
		before[one] = s.count("billing " + one)
	}
	s.insert(metadata, payload)
	s.until("it has ended", func() bool {
		for one, count := range before {
			if s.count("billing "+one) > count {
				outcome = one
			}
		}
		return outcome != ""
	})
	return outcome
}

func TestReading_AConsumerKeepsTheRulesUnderWhichItBegan(t *testing.T) {
	t.Parallel()
	lenient := func(b *bed) { b.ranLeniently(store.Consumer{Name: "billing"}, placedByID) }
	for name, row := range map[string]struct {
		past            func(*bed)
		asks            oncebox.Reading
		lenient, warned bool
	}{
		"new":                  {past: func(*bed) {}},
		"new, and asks":        {past: func(*bed) {}, asks: oncebox.Lenient, lenient: true},
		"of a31056e4":          {past: lenient, lenient: true, warned: true},
		"of a31056e4, opts in": {past: lenient, asks: oncebox.Strict},
		"of e0af4f26":          {past: func(b *bed) { b.ranGuessing(billsOrders); lenient(b) }},
		"not migrated":         {past: func(b *bed) { b.exec(`DROP TABLE ` + b.db.Schema + `.consumer_contract`) }, lenient: true, warned: true},
		"an observer":          {past: func(b *bed) { b.ranLeniently(store.Consumer{Name: "billing", Shadow: true}, placedByID) }, lenient: true, warned: true},
		"new beside one":       {past: func(b *bed) { b.ranLeniently(store.Consumer{Name: "other"}, "Other\t\"id\"") }},
		"without a message so far": {past: func(b *bed) {
			b.exec(`INSERT INTO ` + b.db.Schema + `.consumer (name, shadow, retention) VALUES ('billing', false, '7 days')`)
		}, lenient: true, warned: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			row.past(b)
			for _, id := range []string{"o1", "o2"} { // the second start has the same rules
				s := b.deploy(billsOrders, reading(row.asks))
				outcome := s.outcomeOf(`{"event_type": "created.`+id+`"}`, `{"order_id": "`+id+`", "cents": 1}`)
				require.Equal(t, row.lenient, outcome == "claimed", outcome)
				require.Equal(t, !row.lenient, strings.Contains(s.reasons("billing"), "has no handler"))
				require.NoError(t, s.stop())
			}
			require.Equal(t, row.warned, strings.Contains(b.log.String(), "keeps the lenient rules"))
		})
	}
}

func TestReading_LenientlyHasTheResultsOfItsRelease(t *testing.T) {
	b := setup(t)
	b.ranLeniently(store.Consumer{Name: "billing"}, placedByID)
	s := b.deploy(billsOrders, reads[OrderShipped]("shipping"))
	for _, one := range [][3]string{
		{`{}`, `{"order_id": "o1", "cents": 1}`, "claimed"},
		{`{"type": "x", "Ce-Type": "y"}`, `{"order_id": "o2", "cents": 1, "cents": 2, "note": "M` + "\xfc" + `ller"}`, "claimed"},
		{`{}`, `{"order_id": "o0", "ORDER_ID": "o3", "cents": 3, "orderId": 7}`, "claimed"},
		{`{}`, `{"order_id": "o4", "cents": 4, "specversion": "1.0", "type": "x", "data": {"order_id": "inner", "cents": 9}}`, "claimed"},
		{`{}`, `{"orderId": "o5", "cents": 5.0}`, "dead"},
		{`{"name": "OrderPlaced"}`, `{"orderId": "o5", "cents": 5.0}`, "claimed"},
		{`{}`, `{"specversion": "1.0", "type": "x", "data": {"order_id": "o6", "cents": 6}}`, "dead"},
		{`{"ce_type": "OrderPlaced"}`, `{"specversion": "1.0", "type": "OrderPlaced", "data": {"order_id": "o6", "cents": 6}}`, "claimed"},
		{`{"name": "ParcelScanned", "eventType": "OrderPlaced"}`, `{"order_id": "o7"}`, "ignored"},
		{`{"name": "ParcelScanned"}`, `{}`, "ignored"},
		{`{"name": "OrderPlacedV2"}`, `{"order_id": "o8"}`, "dead"},
		{`{"name": "OrderPlacedV2"}`, `{"order_id": "o9"}`, "dead"},
	} {
		require.Equal(t, one[2], s.outcomeOf(one[0], one[1]), one)
	}
	require.Equal(t, []string{"{o1 1}", "{o2 2}", "{o3 3}", "{o4 4}", "{o5 5}", "{o6 6}"}, b.book())
	require.Zero(t, s.count("billing deferred"))
	for _, warning := range []string{"may be of another type", "although its topic has several", "although it is ambiguous", "are acked"} {
		require.Contains(t, b.log.String(), warning)
	}
}

func TestReading_LenientlyKeepsALookalikeDespiteIgnoringAllOthers(t *testing.T) {
	b := setup(t)
	b.ranLeniently(store.Consumer{Name: "billing"}, placedByID)
	s := b.deploy(billsOrders, ignoring("*"))
	require.Equal(t, "dead", s.outcomeOf(`{"name": "com.example.OrderPlaced"}`, `{"order_id": "o1"}`))
	require.Equal(t, "ignored", s.outcomeOf(`{"name": "ParcelScanned"}`, `{}`))
}

func TestReading_LenientlyStartsATypeWhoseKeyIsItsEntity(t *testing.T) {
	type profile struct {
		Account string `json:"account" once:"key,order,nofingerprint"`
		Seq     int    `once:"version"`
	}
	b := setup(t)
	b.ranLeniently(store.Consumer{Name: "billing"}, "Profile\t\"account\"")
	b.deploy(bills[profile]("Profile"))
	require.Contains(t, b.log.String(), "its key is its entity")
}

func TestContract_AConsumerWithoutDeferralThatCameThroughBothReleasesGoesOnSkipping(t *testing.T) {
	b := setup(t)
	noDefer := configured(func(c *oncebox.Settings) { c.NoDefer = true })
	b.ranLeniently(store.Consumer{Name: "billing"}, placedByID)
	b.ranGuessing(billsOrders, noDefer)
	s := b.deploy(billsOrders, noDefer)
	require.Equal(t, "ignored", s.outcomeOf(`{"name": "Frozen"}`, `{}`))
	require.Equal(t, "dead", s.outcomeOf(`{"name": "shop.order.placed"}`, `{}`))
	require.Equal(t, "dead", s.then(billsOrders, noDefer, ignoring("Frozen")).outcomeOf(`{"name": "Credited"}`, `{}`))
}

func billsSales(aliases ...string) wiring {
	return func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Describe(s, oncebox.Type[OrderPlaced]{Aliases: aliases})
		oncebox.Handle(s, "billing", "orders", notePlaced)
	}
}

const sale = `{"order_id": "o1", "cents": 1}`

func TestHandle_AStatedNameBeatsAGuessedOne(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsSales("Shop.Sales.OrderPlaced, Shop", "order.placed"))
	for _, other := range []string{
		`{"__TypeId__": "Shop.Purchasing.OrderPlaced"}`, `{"type": "Shop.Sales.V2.OrderPlaced"}`, `{"__TypeId__": "Shop.Sales.Drafts$OrderPlaced"}`,
		`{"MT-MessageType": "urn:message:Shop.Purchasing:OrderPlaced"}`, `{"event_type": "ORDER_PLACED"}`,
	} {
		require.Equal(t, "dead", s.outcomeOf(other, sale), other)
	}
	require.Equal(t, "claimed", s.outcomeOf(`{"MT-MessageType": "urn:message:Shop.Sales:OrderPlaced"}`, sale))
	for _, same := range []string{`{"rbs2-msg-type": "Shop.Sales.OrderPlaced, Shop"}`, `{"event_type": "order.placed"}`, `{"type": "OrderPlaced"}`} {
		require.Equal(t, "duplicate", s.outcomeOf(same, sale), same)
	}
}

func TestHandle_WarnsOfASecondFullNameThatItGuesses(t *testing.T) {
	t.Parallel()
	for name, aliases := range map[string][]string{"without a stated one": nil, "under the rules of e0af4f26": {"shop.sales.OrderPlaced"}} {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			if aliases != nil {
				b.ranGuessing(billsSales(aliases...))
			}
			s := b.deploy(billsSales(aliases...))
			require.Equal(t, "claimed", s.outcomeOf(`{"__TypeId__": "shop.sales.OrderPlaced"}`, sale))
			require.Equal(t, "duplicate", s.outcomeOf(`{"MT-MessageType": "urn:message:shop.sales:OrderPlaced"}`, sale))
			require.NotContains(t, b.log.String(), "different full names")
			require.Equal(t, "duplicate", s.outcomeOf(`{"__TypeId__": "shop.purchasing.OrderPlaced"}`, sale))
			require.Contains(t, b.log.String(), "name=shop.purchasing.OrderPlaced beside=shop.sales.OrderPlaced")
		})
	}
}

func TestHandle_StillGuessesAClassBesideTheNameOfAnEvent(t *testing.T) {
	b := setup(t)
	require.Equal(t, "claimed", b.deploy(billsSales("shop.sold.v1")).outcomeOf(`{"__TypeId__": "com.shop.OrderPlaced"}`, sale))
	require.Contains(t, b.log.String(), "name=com.shop.OrderPlaced beside=shop.sold.v1")
}

func TestHandle_ALetterShowsTheNameOfItsTypeButNoPerson(t *testing.T) {
	b := setup(t)
	s := b.deploy(billsOrders)
	for header, names := range map[string][]string{
		"name":    {"Shop.OrderPaid, Shop", "Shop.Envelope`1[[Shop.Paid, Shop, Version=1.0]]", "BestellungGeändert"},
		"ce_type": {"Object Deleted"},
	} {
		for _, name := range names {
			require.Equal(t, "dead", s.outcomeOf(`{"`+header+`": "`+name+`"}`, sale))
			require.Contains(t, s.reasons("billing"), `type "`+name+`" has no handler`)
		}
	}
	for _, person := range []string{"Erika Mustermann", "Mustermann, Erika", "mustermann@example.com"} {
		require.Equal(t, "dead", s.outcomeOf(`{"name": "`+person+`"}`, sale))
	}
	require.NotContains(t, s.reasons("billing")+b.log.String(), "ustermann")
}

type booking struct {
	ID    string    `json:"id" once:"key"`
	At    time.Time `json:"at"`
	Cents int64     `json:"cents" once:"same"`
	On    struct {
		Since   time.Time `json:"since"`
		Account string    `json:"account" once:"order"`
	} `json:"on"`
}

func TestHandle_WithHoldKeyAMessageThatCannotBeReadHoldsItsKey(t *testing.T) {
	t.Parallel()
	for name, broken := range map[string][2]string{
		"an amount as a string": {`{}`, `{"id": "d", "cents": "5", "on": {"account": "a"}}`},
		"times that are none":   {`{}`, `{"id": "d", "at": "soon", "on": {"since": "ever", "account": "a"}}`},
		"no idempotency key":    {`{}`, `{"cents": 5, "on": {"account": "a"}}`},
		"no JSON, but sent so":  {`{"` + outbox.MetadataKey + `": "a"}`, `<deposit/>`},
	} {
		for _, settings := range []oncebox.Settings{{}, {Batch: 10, LeasedConfig: consumer.LeasedConfig{Config: consumer.Config{Concurrency: 3}}}} {
			t.Run(name, func(t *testing.T) {
				b := setup(t)
				s := b.deploy(bills[booking]("Booked"), holdsKeys, configured(func(c *oncebox.Settings) { c.Batch, c.Concurrency = settings.Batch, settings.Concurrency }))
				b.insert(broken[0], broken[1])
				b.insert(`{}`, `{"id": "withdrawal", "cents": -5, "on": {"account": "a"}}`)
				b.insert(`{}`, `{"id": "other", "cents": 1, "on": {"account": "b"}}`)
				s.await("billing dead", 1)
				b.until("both have ended", func() bool { return s.count("billing claimed")+s.count("billing deferred") >= 3 || len(b.book()) == 2 })
				s.redriveWith("")
				s.await("billing dead", 2)
				require.Len(t, b.book(), 1)
				require.Contains(t, b.book()[0], "other")
				letter := s.letters("billing")[0]
				require.NoError(t, s.Store().DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "sent again"}))
				s.await("billing claimed", 2)
			})
		}
	}
}

func TestHandle_AnEarlierConsumerIsToldThatAnUnreadMessageHoldsNothing(t *testing.T) {
	b := setup(t)
	b.ranGuessing(bills[booking]("Booked"), holdsKeys)
	s := b.deploy(bills[booking]("Booked"), holdsKeys)
	require.Equal(t, "dead", s.outcomeOf(`{}`, `{"id": "d", "cents": "5", "on": {"account": "a"}}`))
	require.Equal(t, "claimed", s.outcomeOf(`{}`, `{"id": "w", "cents": -5, "on": {"account": "a"}}`))
	require.Contains(t, b.log.String(), "in spite of HoldKey")
}
