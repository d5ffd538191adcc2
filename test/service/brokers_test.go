package service_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const day = 24 * time.Hour

func server(t *testing.T, variable string) string {
	t.Helper()
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test/all`, which starts the servers", variable)
	return os.Getenv(variable)
}

func own(name string) string { return name + "_" + strings.ToLower(rand.Text()[:8]) }

// brokers are by name. Those with other clients stand in clients_test.go, which build tags leave out.
var brokers = map[string]func(t *testing.T) broker.Broker{
	"Postgres": func(*testing.T) broker.Broker { return tables() },
	"NATS":     func(t *testing.T) broker.Broker { return nats.Broker{URL: server(t, "ONCEBOX_NATS_URL"), Create: true} },
}

// topicMakers has those of the brokers that make no topic themselves.
var topicMakers = make(map[string]func(b *bed, topic string))

func TestService_TakesEffectOnceOnEveryBroker(t *testing.T) {
	t.Parallel()
	for name, connect := range brokers {
		t.Run(name, func(t *testing.T) {
			b := setup(t)
			orders, invoices, billing, shipping, mailing := own("orders"), own("invoices"), own("billing"), own("shipping"), own("mailing")
			if makeTopic := topicMakers[name]; makeTopic != nil {
				makeTopic(b, orders)
				makeTopic(b, invoices)
			}
			s := open(b, b.database(), b.config(connect(t)))
			var broken atomic.Bool
			broken.Store(true)
			oncebox.Handle(s.Service, billing, orders, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
				if err := errors.Join(notePlaced(ctx, tx, o), oncebox.Publish(ctx, invoices, Invoiced{o.OrderID})); err != nil {
					return err
				}
				if o.OrderID == "o2" && broken.Load() {
					return dedup.Permanent(errors.New("a bug"))
				}
				return nil
			})
			oncebox.Handle(s.Service, billing, orders, notePaid)
			oncebox.Handle(s.Service, shipping, orders, func(ctx context.Context, tx pgx.Tx, o OrderShipped) error {
				return write(ctx, tx, "shipped", o.OrderID)
			})
			oncebox.Handle(s.Service, mailing, invoices, func(ctx context.Context, tx pgx.Tx, o Invoiced) error { return write(ctx, tx, "mailed", o.OrderID) })
			s.Configure(func(c *oncebox.Settings) { c.Batch = 10 }, billing)
			s.start()

			send(s, orders, OrderShipped{"o1"}, OrderPlaced{"o1", 100}, OrderPlaced{"o1", 100}, OrderPaid{"o1", 100}, OrderPlaced{"o2", 5}, OrderPlaced{"o1", 999})
			s.await(billing+" dead", 2)
			s.await(shipping+" ignored", 5)
			s.await(mailing+" claimed", 1)
			require.ElementsMatch(t, []string{"shipped o1", "placed o1 100", "paid o1 100", "mailed o1"}, b.book())

			broken.Store(false)
			for _, letter := range s.letters(billing) {
				if letter.Class != dedup.ClassKeyReused {
					_, err := s.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "fixed"}})
					require.NoError(t, err)
				}
			}
			b.exec(`UPDATE ` + b.db.Schema + `.outbox_delayed SET due_at = now()`) // on NATS, a redrive waits for two minutes
			s.await(mailing+" claimed", 2)
			require.NoError(t, s.stop())
			require.ElementsMatch(t, []string{"shipped o1", "placed o1 100", "paid o1 100", "mailed o1", "placed o2 5", "mailed o2"}, b.book())
			require.Len(t, s.letters(billing), 1)
			require.Empty(t, s.letters(shipping))
		})
	}
}

func TestPostgresBroker_PublishesIntoTablesOfWatermill(t *testing.T) {
	b := setup(t)
	b.exec(`CREATE TABLE public.watermill_queue ("offset" serial PRIMARY KEY, uuid varchar(36) NOT NULL, payload json, metadata json, acked boolean DEFAULT false)`)
	s := b.shop()
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		return errors.Join(
			s.PublishTx(t.Context(), tx, "queue", []byte("secret, and no JSON")), s.PublishTx(t.Context(), tx, strings.Repeat("long", 15), Invoiced{"o0"}),
			s.PublishTx(t.Context(), tx, "queue", Invoiced{"o1"}), s.PublishTx(t.Context(), tx, `a"b`, Invoiced{"o2"}))
	}))
	s.start() // from now on it would refuse the long topic
	b.until("one is dead, and one waits", func() bool {
		return strings.Contains(b.log.String(), "Subscriber.Tables") && len(b.column(`SELECT 'dead' FROM `+b.db.Schema+`.outbox_parked WHERE dead_at IS NOT NULL`)) == 1
	})
	require.NoError(t, s.stop())
	require.Equal(t, []string{`{"order_id":"o1"} Invoiced o1`},
		b.column(`SELECT concat_ws(' ', payload, metadata->>'name', metadata->>'oncebox_ordering_key') FROM public.watermill_queue`))
	require.Equal(t, []string{`{"order_id":"o2"}`}, b.column(`SELECT convert_from(payload, 'UTF8') FROM public."watermill_a""b"`))
	require.NotContains(t, b.log.String(), "secret")
}

func TestPostgresBroker_StopsAKeyAtItsFailureAndKnowsAnOutage(t *testing.T) {
	b := setup(t)
	b.exec(`CREATE TABLE public.watermill_queue ("offset" serial, uuid text, payload json, metadata json)`)
	pool, err := pgxpool.NewWithConfig(t.Context(), b.db.Pool.Config())
	require.NoError(t, err)
	defer pool.Close()
	conn, err := tables().Connect(t.Context(), broker.Service{Pool: pool, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	sink, err := conn.Sink(t.Context())
	require.NoError(t, err)
	var page outbox.Page
	for i, one := range [][2]string{{"a", "1"}, {"a", "no JSON"}, {"a", "3"}, {"b", "4"}} {
		page.Messages = append(page.Messages, store.Outgoing{Number: int64(i), Message: store.Message{Topic: "queue", Key: one[0], Payload: []byte(one[1])}})
	}
	results := sink.Publish(t.Context(), page)
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]))
	require.ErrorIs(t, results[2], outbox.ErrNotTried)
	require.ElementsMatch(t, []string{"1", "4"}, b.column(`SELECT payload::text FROM public.watermill_queue`))

	pool.Close()
	for _, err := range sink.Publish(t.Context(), page) {
		require.ErrorIs(t, err, outbox.ErrOutage)
	}
}
