package service_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/service/pb"
)

func TestHandle_SeveralTypesShareATopicInOrder(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 50} {
		t.Run(fmt.Sprint("batch of ", batch), func(t *testing.T) {
			b := setup(t)
			s := b.shop()
			oncebox.Handle(s.Service, "billing", "orders", notePlaced)
			oncebox.Handle(s.Service, "billing", "orders", notePaid)
			s.Configure(func(c *oncebox.Settings) { c.Batch, c.Ignore = batch, []string{"OrderShipped"} }, "billing")
			s.start()
			var values []any
			var want []string
			for i := range 20 {
				id := fmt.Sprint("o", i)
				values = append(values, OrderShipped{id}, OrderPlaced{id, 1}, OrderPaid{id, 1}, OrderPlaced{id, 1})
				want = append(want, "placed "+id+" 1", "paid "+id+" 1")
			}
			send(s, "orders", values...)
			s.await("billing duplicate", 20)
			s.await("billing ignored", 20)
			require.Equal(t, want, b.book())
			require.Equal(t, 20, s.count("billing ignored"))
			require.Len(t, b.column(`SELECT claim_id::text FROM `+b.db.Schema+`.inbox`), 40, "an ignored message claims nothing")
			require.Equal(t, batch > 1, len(b.column(`SELECT DISTINCT xmin::text FROM public.book`)) < 20, "ignored messages don't end a batch")
			require.NotContains(t, b.log.String(), "type=OrderShipped")
		})
	}
}

func TestHandle_TheTypeOfAnotherConsumerIsNoMisspelling(t *testing.T) {
	b := setup(t)
	s := b.shop()
	type OrderPlacedLate OrderPlaced
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	oncebox.Handle(s.Service, "apologising", "orders", nothing[OrderPlacedLate])
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlacedLate{"o1", 1})
	s.await("billing ignored", 1)
	s.await("apologising claimed", 1)
	require.NotContains(t, b.log.String(), "level=WARN")
}

func TestHandle_WhatCannotBeHandledIsADeadLetterWithoutItsPayload(t *testing.T) {
	b := setup(t)
	s := b.shop()
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		if err := notePlaced(ctx, tx, o); err != nil || o.OrderID != "panics" {
			return err
		}
		panic(`a bug with "secret"`)
	})
	oncebox.Handle(s.Service, "billing", "orders", notePaid)
	s.Configure(func(c *oncebox.Settings) { c.Ignore = []string{"refund.order.placed"} })
	s.start()
	const placed = `{"name": "OrderPlaced"}`
	wrong := [][3]string{
		{placed, `secret`, "is not JSON"},
		{placed, "\xff\xfe{\x00}\x00", "is not JSON in UTF-8"},
		{placed, `{"order_id": "o1", "cents": "secret"}`, `"cents" has a value of kind string`},
		{placed, `{"order_id": "o1", "cents": 7654.321}`, `"cents" has a value of kind number`},
		{placed, `{"cents": 1, "note": "secret"}`, `"order_id": is missing or empty`},
		{placed, `{"order_id": "secret\ud83d"}`, `"order_id": has text that is not UTF-8`},
		{placed, `{"order_id": "panics", "cents": 1}`, "a bug"},
		{`{}`, `{"order_id": "o1"}`, "names no type"},
		{`{"name": "events.OrderPlaced"}`, `{"order_id": "o1"}`, `"events.OrderPlaced" has no handler`},
		{`{"ce_type": "com.shop.order.paid"}`, `{"order_id": "o1"}`, `"com.shop.order.paid" has no handler`},
		{`{"name": "shop_order_paid_v1"}`, `{"order_id": "o1"}`, `"shop_order_paid_v1" has no handler`},
		{`{"name": "OrderPlacced"}`, `{"order_id": "o1"}`, `"OrderPlacced" has no handler`},
	}
	for _, one := range wrong {
		b.insert(one[0], one[1])
	}
	b.insert(`{"name": "refund.order.placed"}`, `{"order_id": "o1"}`)
	b.insert(`{"name": "service_test.OrderPlaced"}`, "\ufeff"+`{"order_id": "o1", "cents": 2}`)
	s.await("billing claimed", 1)
	s.await("billing dead", len(wrong)) // the one that panics is deferred, and others pass it
	require.Equal(t, []string{"placed o1 2"}, b.book(), "none of the others has taken the key")
	require.Len(t, s.letters("billing"), len(wrong))
	for _, one := range wrong {
		require.Contains(t, s.reasons("billing"), one[2])
	}
	require.NotRegexp(t, `secret|\b7654\b[^-]`, strings.Replace(s.reasons("billing"), `a bug with "secret"`, "", 1)+b.log.String())
	require.Regexp(t, `message has failed.* consumer=billing cause=".*a bug with #`, b.log.String())
	require.NotContains(t, b.log.String(), "type=refund")
}

func TestHandle_MiddlewareThatRetriesOrHidesAnErrorCommitsNothing(t *testing.T) {
	b := setup(t)
	s := b.shop()
	for name, around := range map[string]message.HandlerMiddleware{
		"retrying": middleware.Retry{MaxRetries: 1}.Middleware,
		"hiding": func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) { _, _ = next(msg); return nil, nil }
		},
	} {
		var runs atomic.Int32
		oncebox.Handle(s.Service, name, "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
			if err := notePlaced(ctx, tx, o); err != nil || name == "retrying" && runs.Add(1)%2 == 0 {
				return err
			}
			return errors.New("after its write")
		})
		s.Configure(func(c *oncebox.Settings) { c.Middleware = []message.HandlerMiddleware{around} }, name)
	}
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1})
	for _, name := range []string{"retrying", "hiding"} {
		b.until(name+" has ended", func() bool { return s.count(name+" dead")+s.count(name+" claimed") > 0 })
	}
	require.Empty(t, b.book())
	require.Contains(t, s.reasons("retrying"), engine.ErrRanTwice.Error())
	require.Contains(t, s.reasons("hiding"), engine.ErrSwallowed.Error())
}

func TestHandle_ReadsProtobuf(t *testing.T) {
	b := setup(t)
	sh := b.shop()
	s := sh.Service
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o *pb.OrderPlaced) error {
		return write(ctx, tx, o.GetOrderId(), o.GetCents(), oncebox.MessageFrom(ctx).Metadata.Get("name"))
	})
	oncebox.Describe(s, oncebox.Type[*pb.OrderPlaced]{
		Key:  (*pb.OrderPlaced).GetOrderId,
		Same: func(o *pb.OrderPlaced) any { return []any{o.GetCents(), o.GetCurrency()} },
	})
	sh.start()
	send(sh, "orders", &pb.OrderPlaced{OrderId: "o1", Cents: 5}, &pb.OrderPlaced{OrderId: "o1", Cents: 6})
	b.insert(`{}`, "\x10\x07") // it has only its cents
	sh.await("billing dead", 2)
	b.insert(`{}`, `{"orderId": "o1", "cents": "5", "new": 1}`)
	sh.await("billing duplicate", 1)
	require.Equal(t, []string{"o1 5 shop.v1.OrderPlaced"}, b.book())
	require.NotContains(t, sh.reasons("billing"), "cqrs")
}

// identify returns the key and the fingerprint that a service gives a payload of type T.
func identify[T any](t *testing.T, payload string) (dedup.Key, dedup.Fingerprint, error) {
	t.Helper()
	s := oncebox.New(oncebox.Postgres("postgres://localhost/unused"), oncebox.Config{})
	oncebox.Handle(s, "billing", "orders", func(context.Context, pgx.Tx, T) error { return nil })
	oncebox.Describe(s, oncebox.Type[T]{Name: "Line"})
	wired, err := rehearsal.ConsumerOf(s, "billing")
	require.NoError(t, err)
	msg := message.NewMessage("", []byte(payload))
	key, keyErr := wired.Config.Key.Key(msg)
	fingerprint, err := wired.Config.Fingerprint(msg)
	return key, fingerprint, errors.Join(keyErr, err)
}

func TestTags_KeysAndFingerprintsSurviveARefactoring(t *testing.T) {
	t.Parallel()
	type money struct {
		Cents    int64  `json:"cents"`
		Currency string `json:"currency"`
	}
	type before struct {
		Order  string `json:"order" once:"key"`
		Number *int   `json:"number" once:"key"`
		Price  money  `json:"price" once:"same"`
		Note   string `json:"note"`
	}
	type head struct {
		ID uuid.UUID `json:"order" once:"key"`
	}
	type after struct {
		Cost *struct {
			Currency string `json:"currency"`
			Cents    uint32 `json:"cents"`
		} `json:"price" once:"same"`
		Position *int16 `json:"number" once:"key"`
		head
	}
	const order = "7d444840-9dc0-11d1-b245-5ffdce74fad2"
	const payload = `{"order": "` + order + `", "number": 0, "price": {"cents": 5, "currency": "EUR"}, "note": "first try"}`
	key, fingerprint, err := identify[before](t, payload)
	require.NoError(t, err)
	require.Equal(t, dedup.Key{Scope: "Line", ID: "1:0,36:" + order}, key, "claims are stored under it")
	plain, err := dedup.Schema{Action: "billing", Fields: []dedup.Field{{Name: "price"}}}.FromJSON([]byte(payload))
	require.NoError(t, err)
	require.True(t, plain.Equal(fingerprint))

	again, same, err := identify[*after](t, strings.Replace(payload, "first", "second", 1))
	require.NoError(t, err)
	require.Equal(t, key, again)
	require.True(t, fingerprint.Equal(same))

	_, other, err := identify[after](t, strings.Replace(payload, "EUR", "USD", 1))
	require.NoError(t, err)
	require.False(t, fingerprint.Equal(other))

	for _, lacking := range []string{`{"order": "` + order + `"}`, `{"number": 1}`, `null`} {
		_, _, err = identify[after](t, lacking)
		require.ErrorContains(t, err, "is missing", lacking)
	}
}

func TestTags_ATimeIsTheSameInEveryZone(t *testing.T) {
	t.Parallel()
	type booking struct {
		Hotel *struct {
			Room int `json:"room" once:"key"`
		} `json:"hotel"`
		From time.Time `json:"from" once:"same"`
	}
	_, east, err := identify[booking](t, `{"hotel": {"room": 1}, "from": "2026-01-01T12:00:00+02:00"}`)
	require.NoError(t, err)
	_, utc, err := identify[booking](t, `{"hotel": {"room": 1}, "from": "2026-01-01T10:00:00Z"}`)
	require.NoError(t, err)
	require.True(t, east.Equal(utc))
	_, _, err = identify[booking](t, `{"hotel": {}}`)
	require.ErrorContains(t, err, `"hotel.room": is missing or zero`)
	_, _, err = identify[booking](t, `{}`)
	require.ErrorContains(t, err, `"hotel.room": is missing`)
}

func TestEncode_OrdersByKeyAndNeverMakesAMessageUnsendable(t *testing.T) {
	t.Parallel()
	type moved struct {
		ID      string `once:"key"`
		Account int    `once:"order"`
	}
	s := oncebox.New(oncebox.Postgres("postgres://localhost/unused"), oncebox.Config{})
	orderOf := func(value any) string {
		msg, err := s.Encode(value)
		require.NoError(t, err)
		encoded, err := outbox.Config{}.Encode(t.Context(), "topic", msg)
		require.NoError(t, err)
		require.NoError(t, encoded.Validate(store.DefaultMaxMessageBytes))
		return encoded.Key
	}
	require.Equal(t, "o1", orderOf(&OrderPlaced{OrderID: "o1"}))
	require.Equal(t, "0", orderOf(moved{"m1", 0}))
	require.Empty(t, orderOf(map[string]int{"a": 1}))
	long := strings.Repeat("x", 300)
	require.NotEqual(t, orderOf(Invoiced{long + "a"}), orderOf(Invoiced{long + "b"}))
	require.NotEmpty(t, orderOf(Invoiced{"a\nb"}))
	for _, nameless := range []any{json.RawMessage(`{}`), "text", []byte{1}} {
		msg, err := s.Encode(nameless)
		require.NoError(t, err)
		require.Empty(t, msg.Metadata, "a consumer would ignore an unknown type")
	}
	for _, wrong := range []any{nil, (*Invoiced)(nil), Invoiced{}, outbox.Message{}} {
		_, err := s.Encode(wrong)
		require.Error(t, err, "%T", wrong)
	}
	require.ErrorIs(t, oncebox.Publish(t.Context(), "topic", Invoiced{"o1"}), store.ErrNoTx)
}

func TestHandleLeased_BooksWhatTheCallReturns(t *testing.T) {
	b := setup(t)
	s := b.shop()
	calls := make(chan error, 10)
	oncebox.HandleLeased(s.Service, "payments", "orders", consumer.Manual(),
		func(ctx context.Context, o OrderPlaced) (string, error) {
			calls <- oncebox.Publish(ctx, "paid", Invoiced{o.OrderID})
			if o.OrderID == "lost" {
				return "", errors.New("no answer")
			}
			return "pay_" + o.OrderID, nil
		},
		func(ctx context.Context, tx pgx.Tx, o OrderPlaced, payment string) error {
			return errors.Join(write(ctx, tx, payment), oncebox.Publish(ctx, "paid", OrderPaid(o)))
		})
	s.Configure(func(c *oncebox.Settings) { c.Ignore = []string{"*"} })
	s.start()
	b.insert(`{"correlation_id": "c1"}`, `{"order_id": "o1", "cents": 1}`)
	send(s, "orders", OrderPlaced{"o1", 1}, OrderShipped{"o1"}, OrderPlaced{"lost", 1})
	s.await("payments dead", 1)
	require.NoError(t, s.stop())
	require.Equal(t, []string{"pay_o1"}, b.book())
	require.Len(t, calls, 2)
	require.ErrorIs(t, <-calls, store.ErrNoTx)
	require.Equal(t, 1, s.count("payments ignored"))
	require.Equal(t, []string{"OrderPaid c1"}, b.column(`SELECT concat_ws(' ', metadata->>'name', metadata->>'correlation_id') FROM public.watermill_paid`))
}

func TestTags_RefuseWhatWouldSilentlyMeanSomethingElse(t *testing.T) {
	t.Parallel()
	type customer struct {
		ID string `json:"id" once:"key"`
	}
	type line struct {
		Cents int `once:"same"`
	}
	type unclear struct {
		ID       string `json:"id" once:"key"`
		Customer customer
		Lines    []line
		Price    []struct{ cents int } `once:"same"`
	}
	s := oncebox.New(oncebox.Postgres("postgres://localhost/unused"), oncebox.Config{})
	oncebox.Handle(s, "billing", "orders", nothing[unclear])
	_, err := rehearsal.ConsumerOf(s, "billing")
	for _, said := range []string{"service_test.unclear and service_test.customer have a key", `"Lines": tags in its elements don't count`, "can't be compared"} {
		require.ErrorContains(t, err, said)
	}

	type plain struct {
		ID       string   `json:"id" once:"key"`
		Customer customer `once:"-"`
		Lines    []line   `once:"same"`
	}
	key, _, err := identify[plain](t, `{"id": "o1", "Customer": {"id": "c1"}}`)
	require.NoError(t, err)
	require.Equal(t, "o1", key.ID)

	compare := func(same func(OrderPlaced) any) (equal bool, err error) {
		s := oncebox.New(oncebox.Postgres("postgres://localhost/unused"), oncebox.Config{})
		oncebox.Handle(s, "billing", "orders", notePlaced)
		oncebox.Describe(s, oncebox.Type[OrderPlaced]{Same: same})
		wired, err := rehearsal.ConsumerOf(s, "billing")
		require.NoError(t, err)
		five, _ := wired.Config.Fingerprint(message.NewMessage("", []byte(`{"cents": 5}`)))
		six, err := wired.Config.Fingerprint(message.NewMessage("", []byte(`{"cents": 6}`)))
		return five.Equal(six), err
	}
	equal, err := compare(func(o OrderPlaced) any { return []any{*big.NewInt(o.Cents)} })
	require.NoError(t, err)
	require.False(t, equal)
	_, err = compare(func(o OrderPlaced) any { return struct{ cents int64 }{o.Cents} })
	require.ErrorContains(t, err, "can't be compared")
}
