package service_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
)

// insertAll adds values to the topic "orders" in one statement, so that they wait together.
func insertAll[T any](b *bed, values []T) {
	b.t.Helper()
	payloads := make([][]byte, len(values))
	for i, value := range values {
		payloads[i], _ = json.Marshal(value)
	}
	b.exec(`INSERT INTO public.watermill_orders (metadata, payload) SELECT '{}', unnest($1::bytea[])`, payloads)
}

type cart struct {
	ID      string   `json:"id" once:"key"`
	Account string   `json:"account" once:"order"`
	Version int64    `json:"version" once:"version"`
	Items   []string `json:"items" once:"same"`
}

func TestHandle_DecodesOnceForAFirstRunAndAgainForEachOther(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*oncebox.Settings){
		"singly":  func(*oncebox.Settings) {},
		"batches": func(c *oncebox.Settings) { c.Batch = 10 },
		"lanes":   func(c *oncebox.Settings) { c.Concurrency = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			s := setup(t).shop()
			var decodes, runs atomic.Int64
			oncebox.Describe(s.Service, oncebox.Type[cart]{
				Decode: func(payload []byte) (b cart, err error) {
					decodes.Add(1)
					err = json.Unmarshal(payload, &b)
					return b, err
				},
				Same: func(b cart) any { slices.Sort(b.Items); return b.Items },
			})
			oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, b *cart) error {
				defer clear(b.Items)
				if b.ID == "repeated" && runs.Add(1) == 1 {
					return dedup.NotNow(errors.New("an outage"))
				}
				return write(ctx, tx, b.Items)
			})
			s.Configure(change)
			s.start()
			all := make([]cart, 6)
			for i := range all {
				all[i] = cart{fmt.Sprint(i), "a", int64(i + 1), []string{"z", "y"}}
			}
			insertAll(s.bed, all)
			s.await("billing claimed", len(all))
			require.EqualValues(t, len(all), decodes.Load())
			insertAll(s.bed, []cart{{"repeated", "b", 1, []string{"z", "y"}}})
			s.await("billing claimed", len(all)+1)
			require.Equal(t, slices.Repeat([]string{"[z y]"}, len(all)+1), s.book())
		})
	}
}

type sortedNames []string

func (n sortedNames) MarshalJSON() ([]byte, error) { slices.Sort(n); return json.Marshal([]string(n)) }

func TestHandle_GetsWhatWasSentThoughAFieldChangesItselfToBeCompared(t *testing.T) {
	type Invited struct {
		ID    string      `once:"key"`
		Names sortedNames `once:"same"`
	}
	s := setup(t).shop()
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, i Invited) error { return write(ctx, tx, i.Names) })
	s.start()
	s.insert(`{}`, `{"ID": "1", "Names": ["z", "a"]}`)
	s.await("billing claimed", 1)
	require.Equal(t, []string{"[z a]"}, s.book())
}

func TestHandle_GetsWhatMiddlewareHasMadeOfThePayload(t *testing.T) {
	s := setup(t).shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.Configure(func(c *oncebox.Settings) {
		c.Middleware = append(c.Middleware, func(next message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				msg.Payload[slices.Index(msg.Payload, '7')] = '8'
				return next(msg)
			}
		})
	})
	s.start()
	insertAll(s.bed, []OrderPlaced{{"o1", 7}})
	s.await("billing claimed", 1)
	require.Equal(t, []string{"placed o1 8"}, s.book())
}

func copyPlaced(ctx context.Context, tx pgx.Tx, all []OrderPlaced) error {
	for i, o := range all {
		if o.Cents < 0 {
			panic("the amount is negative")
		}
		if err := oncebox.Publish(oncebox.ContextOf(ctx, i), "invoices", Invoiced{o.OrderID}); err != nil {
			return err
		}
	}
	rows := pgx.CopyFromSlice(len(all), func(i int) ([]any, error) { return []any{all[i].OrderID}, nil })
	_, err := tx.CopyFrom(ctx, pgx.Identifier{"public", "book"}, []string{"line"}, rows)
	return err
}

func (b *bed) transactionsOf(table string) int {
	return len(b.column(`SELECT DISTINCT xmin::text FROM ` + table))
}

func TestHandleAll_CopiesTheNewMessagesInOrderAndBlamesOnlyTheOneThatFails(t *testing.T) {
	s := setup(t).shop()
	oncebox.HandleAll(s.Service, "billing", "orders", copyPlaced)
	s.start()
	var sent []OrderPlaced
	var wanted []string
	for i := range 200 {
		wanted = append(wanted, fmt.Sprint("o", i))
		sent = append(sent, OrderPlaced{wanted[i], 1}, OrderPlaced{wanted[i/2], 1})
	}
	insertAll(s.bed, slices.Insert(sent, 390, OrderPlaced{"poison", -1}))
	s.await("billing claimed", len(wanted))
	s.await("billing dead", 1)
	require.Equal(t, wanted, s.book())
	require.Less(t, s.transactionsOf("public.book"), len(wanted)/4)
	require.Equal(t, 1, s.count("billing failed"))
	require.Contains(t, s.reasons("billing"), "the amount is negative")
}

func TestHandleAll_AnEventHasTheSameIDInAnyBatch(t *testing.T) {
	s := setup(t).shop()
	oncebox.HandleAll(s.Service, "billing", "orders", copyPlaced)
	h := consumertest.Service(t, s.Service, "billing", nil)
	placed := func(id string, cents int64) *message.Message {
		return consumertest.Value(t, s.Service, OrderPlaced{id, cents})()
	}
	acked, err := h.DeliverBatch(placed("o1", 1), placed("o2", -1))
	require.ErrorContains(t, err, "the amount is negative")
	require.Zero(t, acked)
	acked, err = h.DeliverBatch(placed("o1", 1), placed("o1", 1), placed("o2", 1))
	require.NoError(t, err)
	require.Equal(t, 3, acked)
	require.Equal(t, 1, s.transactionsOf("public.book"))

	s.exec(`DELETE FROM ` + s.db.Schema + `.inbox`)
	require.True(t, h.Deliver(placed("o2", 1)).Acked)
	sent := h.Sent()
	require.Len(t, sent, 3)
	require.Equal(t, sent[1].ID, sent[2].ID)
	require.NotEqual(t, sent[0].ID, sent[1].ID)
}

func TestHandleAll_RefusesWhatWouldDependOnTheBatch(t *testing.T) {
	s := setup(t).shop()
	oncebox.HandleAll(s.Service, "billing", "orders", func(ctx context.Context, _ pgx.Tx, _ []OrderPlaced) error {
		return oncebox.Publish(ctx, "invoices", Invoiced{"whose"})
	})
	d := consumertest.Service(t, s.Service, "billing", nil).Deliver(consumertest.Value(t, s.Service, OrderPlaced{"o1", 1})())
	require.ErrorContains(t, d.Err, "oncebox.ContextOf")

	oncebox.Handle(s.Service, "billing", "orders", notePaid)
	s.Configure(func(c *oncebox.Settings) { c.Middleware = append(c.Middleware, middleware.CorrelationID) })
	err := s.Run(t.Context())
	require.ErrorContains(t, err, "add all with HandleAll")
	require.ErrorContains(t, err, "Middleware")
}

func TestService_DefersTogetherWhatIsBehindAHeldKey(t *testing.T) {
	s := setup(t).shop()
	var mended atomic.Bool
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, b cart) error {
		if b.ID == "first" && !mended.Load() {
			return dedup.RetryAfter(dedup.NotNow(errors.New("not yet")), 50*time.Millisecond)
		}
		return write(ctx, tx, b.ID)
	})
	const each, limit = 100, 121
	s.Configure(func(c *oncebox.Settings) { c.Batch, c.Defer = 50, consumer.DeferConfig{Limit: limit} })
	s.start()
	deferred := s.db.Schema + ".inbox_deferred"
	insertAll(s.bed, []cart{{ID: "first", Account: "stuck", Version: 1}})
	s.until("the first is deferred", func() bool { return s.transactionsOf(deferred) == 1 })
	var sent []cart
	free, stuck := []string{}, []string{"first"}
	for i := range int64(each + 50) {
		stuck = append(stuck, fmt.Sprint("s", i))
		if sent = append(sent, cart{ID: stuck[i+1], Account: "stuck", Version: i + 2}); i%10 == 0 {
			sent = append(sent, sent[len(sent)-1])
		}
		if i < each {
			free = append(free, fmt.Sprint("f", i))
			sent = append(sent, cart{ID: free[i], Account: "free", Version: i + 1})
		}
	}
	insertAll(s.bed, sent)
	s.await("billing busy", 1)
	s.await("billing claimed", len(free)) // the last of them may share a batch with the message that finds no room
	require.Equal(t, free, s.book())
	require.LessOrEqual(t, len(s.column(`SELECT id::text FROM `+deferred)), limit)
	require.Less(t, s.transactionsOf(deferred), each/4)
	mended.Store(true)
	s.await("billing claimed", len(free)+len(stuck))
	require.Equal(t, slices.Concat(free, stuck), s.book())
}

func TestHandleAll_KeepsEventsWithTheirMessagesHoweverItChangesItsSlice(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		change func([]OrderPlaced) []OrderPlaced
		shares bool
	}{
		"sorts": {change: func(all []OrderPlaced) []OrderPlaced { slices.Reverse(all); return all }},
		"filters": {change: func(all []OrderPlaced) []OrderPlaced {
			return slices.DeleteFunc(all, func(o OrderPlaced) bool { return o.Cents%2 == 1 })
		}},
		"edits": {shares: true, change: func(all []OrderPlaced) []OrderPlaced { all[0].Cents = 0; return all }},
	} {
		t.Run(name, func(t *testing.T) {
			s := setup(t).shop()
			oncebox.HandleAll(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, all []OrderPlaced) (err error) {
				for i, o := range one.change(all) {
					var cause OrderPlaced
					err = errors.Join(err, json.Unmarshal(oncebox.MessageFrom(oncebox.ContextOf(ctx, i)).Payload, &cause), write(ctx, tx, cause.OrderID == o.OrderID))
				}
				return err
			})
			s.start()
			all := make([]OrderPlaced, 40)
			for i := range all {
				all[i] = OrderPlaced{fmt.Sprint("o", i), int64(i)}
			}
			insertAll(s.bed, all)
			s.await("billing claimed", len(all))
			require.Equal(t, []string{"true"}, slices.Compact(s.book()))
			require.Zero(t, s.count("billing failed"))
			require.Equal(t, one.shares, s.transactionsOf("public.book") < len(all)/4)
			require.NotEqual(t, one.shares, strings.Contains(s.log.String(), "sorted or filtered its slice"))
		})
	}
}

func TestHandleAll_ShowsAnErrorThatOnlyABatchHas(t *testing.T) {
	s := setup(t).shop()
	s.exec(`CREATE TABLE public.latest (cents bigint PRIMARY KEY)`)
	oncebox.HandleAll(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, all []OrderPlaced) error {
		_, err := tx.Exec(ctx, `INSERT INTO public.latest SELECT 1 FROM generate_series(1, $1) ON CONFLICT (cents) DO UPDATE SET cents = 1`, len(all))
		return err
	})
	s.start()
	all := make([]OrderPlaced, 50)
	s.until("it has warned", func() bool {
		if s.count("billing claimed")%len(all) == 0 {
			for i := range all {
				all[i].OrderID = rand.Text()
			}
			insertAll(s.bed, all)
		}
		return strings.Contains(s.log.String(), "batches keep failing")
	})
	require.Regexp(t, `WARN msg="batches keep failing.*SQLSTATE 21000`, s.log.String())
}

func TestHandleAll_NoticesASortThatFollowsContextOf(t *testing.T) {
	s := setup(t).shop()
	oncebox.HandleAll(s.Service, "billing", "orders", func(ctx context.Context, _ pgx.Tx, all []OrderPlaced) error {
		first := oncebox.ContextOf(ctx, 0)
		slices.Reverse(all)
		return oncebox.Publish(first, "invoices", Invoiced{all[0].OrderID})
	})
	h := consumertest.Service(t, s.Service, "billing", nil)
	_, err := h.DeliverBatch(consumertest.Value(t, s.Service, OrderPlaced{"o1", 1})(), consumertest.Value(t, s.Service, OrderPlaced{"o2", 1})())
	require.ErrorContains(t, err, "sorted or filtered its slice")
	require.Empty(t, h.Sent())
}
