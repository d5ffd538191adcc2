package existing_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"cloud.google.com/go/pubsub/v2/pstest"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/option"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/existing/loops"
)

// counted knows how many calls of Deliver are under way.
type counted struct {
	loops.Feed
	calls atomic.Int32
}

func (c *counted) Deliver(ctx context.Context, name string, d consumer.Delivery) error {
	c.calls.Add(1)
	defer c.calls.Add(-1)
	return c.Feed.Deliver(ctx, name, d)
}

func TestLoops_PubSubCallsFromAThousandGoroutinesOnASmallPool(t *testing.T) {
	t.Parallel()
	const topic, subscription, distinct = "projects/shop/topics/orders", "projects/shop/subscriptions/billing", 600
	server := pstest.NewServer() // on loopback
	t.Cleanup(func() { _ = server.Close() })
	conn, err := grpc.NewClient(server.Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	client, err := pubsub.NewClient(t.Context(), "shop", option.WithGRPCConn(conn), option.WithoutAuthentication())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	_, err = client.TopicAdminClient.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic})
	require.NoError(t, err)
	_, err = client.SubscriptionAdminClient.CreateSubscription(t.Context(), &pubsubpb.Subscription{Name: subscription, Topic: topic})
	require.NoError(t, err)
	for i := range 2 * distinct {
		cents := 100
		if fmt.Sprint("o", i%distinct) == poison {
			cents = -1
		}
		server.Publish(topic, fmt.Appendf(nil, `{"id": "o%d", "cents": %d}`, i%distinct, cents), nil)
	}

	b := onlyDatabase(t, invoices)
	pool, err := sql.Open("pgx", b.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	pool.SetMaxOpenConns(8)
	broker := &loop.Broker{Horizon: 7 * 24 * time.Hour}
	s := oncebox.New(oncebox.SQL(pool, postgres.Config{}), oncebox.Config{Broker: broker, Migrate: true, NoSignals: true})
	db := s.Store().(*postgres.SQLStore).Joined()
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ *sql.Tx, payload []byte) error {
		var order struct {
			ID    string
			Cents int
		}
		if err := json.Unmarshal(payload, &order); err != nil {
			return err
		}
		_, err := db.ExecContext(ctx, `INSERT INTO invoices VALUES ($1, $2)`, order.ID, order.Cents)
		return err
	})
	s.Configure(func(c *oncebox.Settings) { c.Key, c.MaxAttempts = consumer.JSONFields("id"), 2 })

	feed := &counted{Feed: broker}
	b.meanwhile(func(ctx context.Context) error { return loops.PubSub(ctx, client.Subscriber(subscription), feed) })
	b.until("the client has all its goroutines", func() bool { return feed.calls.Load() == 1000 })
	b.meanwhile(s.Run)
	b.until("all are acked", func() bool {
		return !slices.ContainsFunc(server.Messages(), func(m *pstest.Message) bool { return m.Acks == 0 })
	})
	b.until("the poison is a dead letter", func() bool { return b.number(`SELECT count(*) FROM oncebox.dead_letter`) > 0 })
	b.until("those that have waited behind it have run", func() bool { return b.number(`SELECT count(*) FROM oncebox.inbox_deferred`) == 0 })
	b.hasInvoices(distinct - 1)
}
