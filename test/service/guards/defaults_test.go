package guards_test

import (
	"encoding/json"
	"log/slog"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// These guards keep messages from being lost, doubled or reordered under default settings.

// refusesARename does so at the start, or else before the first message.
func refusesARename(b *bed) {
	b.start()
	b.place(b.t.Context(), 1)
	b.awaitBooks(1)
	b.stop()
	former := b.consumer
	b.consumer += "_2"
	if refusal := b.try(); refusal != nil {
		require.ErrorContains(b.t, refusal, `"`+former+`"`)
	} else {
		b.until("it is refused", func() bool { return strings.Contains(b.String(), "consumer is refused") })
	}
	b.awaitBooks(1)
}

func keepsAReusedKey(b *bed) {
	b.start()
	b.place(b.t.Context(), 1)
	b.awaitBooks(1)
	b.send(b.t.Context(), b, []Order{{"0", "Charles Babbage"}})
	require.Equal(b.t, dedup.ClassKeyReused, b.awaitLetter().Class)
}

// outlastsItsBroker reads the retention in the report, which is what sweepers go by.
func outlastsItsBroker(b *bed) {
	b.start()
	b.place(b.t.Context(), 1)
	b.awaitBooks(1)
	keeps := broker.Forever // nothing tells a consumer without a service
	if !b.wired {
		connection, err := b.broker(b.t).Connect(b.t.Context(), broker.Service{Pool: b.db.Pool, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(b.t, err)
		defer func() { _ = connection.Close() }()
		keeps, err = connection.Horizon(b.t.Context(), b.orders)
		require.NoError(b.t, err)
	}
	var reports []store.Reported
	b.until("it has reported", func() bool {
		reports, _ = roles.Of(b.s.Store()).ReportFinder.FindReports(b.t.Context(), b.consumer, store.ReportsCurrent) // the next call may work
		return len(reports) > 0
	})
	retention := reports[0].Settings.Retention
	require.GreaterOrEqual(b.t, retention, min(keeps, horizon.Indefinite))
	require.Equal(b.t, keeps == broker.Forever, retention >= horizon.Indefinite)
}

// holdsAnOrder lets no message pass a dead letter. An entrance that can't hold one is refused.
func holdsAnOrder(b *bed) {
	b.ordered, b.attempts = true, 1
	b.fail(bug)
	if refusal := b.try(); b.refusesOrder != "" || refusal != nil {
		require.NotEmpty(b.t, b.refusesOrder, "%v", refusal)
		require.ErrorContains(b.t, refusal, b.refusesOrder)
		return
	}
	b.send(b.t.Context(), b, []Order{{"older", customer}})
	letter := b.awaitLetter()
	b.fail(nil)
	b.send(b.t.Context(), b, []Order{{"newer", customer}})
	b.until("the newer one has come", func() bool {
		return b.count(`SELECT (SELECT count(*) FROM public.book) + count(*) FROM `+b.db.Schema+`.inbox_deferred WHERE position('newer'::bytea IN payload) > 0`) > 0
	})
	require.Zero(b.t, b.count(`SELECT count(*) FROM public.book`))
	_, err := b.s.Store().Redrive(b.t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "test", Why: "mended"}})
	require.NoError(b.t, err)
	b.awaitBooks(2)
	require.Equal(b.t, 1, b.count(`SELECT count(*) FROM (SELECT id FROM public.book ORDER BY ctid LIMIT 1) AS first WHERE id = 'older'`))
}

// takesOnlyItsType gets two classes whose last word is the name of its type.
func takesOnlyItsType(b *bed) {
	publish := func(class string) {
		payload, err := json.Marshal(Order{class, customer})
		require.NoError(b.t, err)
		sent := message.NewMessage("", payload)
		sent.Metadata.Set("__TypeId__", class)
		publishAll(b.t.Context(), b, []*message.Message{sent})
	}
	b.start()
	publish("com.shop.sales.Order")
	b.awaitBooks(1)
	publish("com.shop.purchasing.Order")
	require.Contains(b.t, b.awaitLetter().Reason, `"com.shop.purchasing.Order" has no handler`)
	require.Equal(b.t, 1, b.count(`SELECT count(*) FROM public.book`))
}
