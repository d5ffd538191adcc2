package mongodb_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/mongodb"
)

// Order is the one message of the shop. Customer stands for personal data.
type Order struct {
	ID       string `once:"key"`
	Cents    int64  `once:"same"`
	Tenant   string
	Customer string
}

// shop bills and charges each order, ships it by a saga, and plans a reminder. It refuses orders below 0 cents until it is
// lenient, and puts off those of 0 cents.
type shop struct {
	*oncebox.Service[*mongo.Database]
	t          *testing.T
	db         *mongo.Database
	topic      string
	lenient    atomic.Bool
	charges    atomic.Int64
	duplicates atomic.Int64
}

func newShop(t *testing.T, st *mongodb.Store) *shop {
	s := &shop{t: t, db: st.Database(), topic: "orders" + rand.Text()}
	s.Service = oncebox.New(oncebox.On(st), oncebox.Config{
		Broker: nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}, Logger: slog.New(slog.DiscardHandler),
	})
	oncebox.Describe(s.Service, oncebox.Type[Order]{Tenant: func(o Order) string { return o.Tenant }})
	ship := saga.Local(func(ctx context.Context, o *Order) error { return s.book(ctx, "shipped", *o) })
	shipping := oncebox.AddSaga(s.Service, saga.Definition[Order]{Name: "shipping", Steps: []saga.Step[Order]{{Name: "ship", Do: ship}}})
	oncebox.Handle(s.Service, "billing", s.topic, func(ctx context.Context, _ *mongo.Database, o Order) error {
		switch err := s.book(ctx, "billed", o); {
		case err != nil:
			return err
		case o.Cents < 0 && !s.lenient.Load():
			return dedup.Permanent(errors.New("it is negative"))
		case o.Cents == 0:
			return dedup.RetryAfter(errors.New("it has no price yet"), time.Hour)
		}
		if _, err := shipping.Start(ctx, dedup.Key{Scope: o.Tenant, ID: o.ID}, o); err != nil {
			return err
		}
		return oncebox.Publish(ctx, s.topic+"-reminders", o, func(m *outbox.Message) { m.Delay = time.Hour })
	})
	charge := func(context.Context, Order) (int64, error) { return s.charges.Add(1), nil }
	oncebox.HandleLeased(s.Service, "paying", s.topic, consumer.Manual(), charge, func(ctx context.Context, _ *mongo.Database, o Order, _ int64) error {
		return s.book(ctx, "paid", o)
	})
	s.Configure(func(c *oncebox.Settings) {
		c.OnEvent = func(_ context.Context, e consumer.Event) {
			if e.Kind == consumer.EventDuplicate {
				s.duplicates.Add(1)
			}
		}
	})
	return s
}

func (s *shop) book(ctx context.Context, what string, o Order) error {
	_, err := s.db.Collection("books").InsertOne(ctx, bson.M{"tenant": o.Tenant, "entry": o.Tenant + " " + o.ID + " " + what})
	return err
}

// open runs the shop until the test ends.
func (s *shop) open() {
	ended := make(chan error, 1)
	go func() { ended <- s.Run(s.t.Context()) }()
	s.t.Cleanup(func() { require.NoError(s.t, <-ended) })
}

func (s *shop) place(orders ...Order) {
	require.NoError(s.t, s.db.Client().UseSession(s.t.Context(), func(ctx context.Context) error {
		_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (_ any, err error) {
			for _, one := range orders {
				err = errors.Join(err, s.PublishTx(ctx, s.db, s.topic, one))
			}
			return nil, err
		})
		return err
	}))
}

func (s *shop) entries(ctx context.Context) (entries []string, err error) {
	var all []struct{ Entry string }
	cursor, err := s.db.Collection("books").Find(ctx, bson.M{})
	if err == nil {
		err = cursor.All(ctx, &all)
	}
	for _, one := range all {
		entries = append(entries, one.Entry)
	}
	return entries, err
}

// await waits until the books have exactly these entries, and these collections of the store so many documents.
func (s *shop) await(documents map[string]int64, entries ...string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		found, err := s.entries(s.t.Context())
		require.NoError(c, err)
		require.ElementsMatch(c, entries, found)
		for name, want := range documents {
			count, err := s.db.Collection("oncebox_"+name).CountDocuments(s.t.Context(), bson.M{})
			require.NoError(c, err)
			require.Equal(c, want, count, name)
		}
	}, patience, glance)
}
