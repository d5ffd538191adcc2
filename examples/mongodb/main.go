// Command mongodb is a service on MongoDB. It publishes ten orders twice each, bills each once, and announces each invoice.
// It needs ONCEBOX_MONGODB_URL, the address of a replica set or of a mongos, and ONCEBOX_NATS_URL.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/mongodb"
)

// OrderPlaced is what the service reads.
type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key"`
	Cents   int64  `json:"cents" once:"same"`
}

// Invoiced is what it publishes.
type Invoiced struct {
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

// Each run has a database and topics of its own.
var (
	shop     = fmt.Sprint("shop", time.Now().UnixNano())
	orders   = shop + "-orders"
	invoices = shop + "-invoices"
)

func bill(ctx context.Context, db *mongo.Database, o OrderPlaced) error {
	if _, err := db.Collection("invoices").InsertOne(ctx, bson.M{"order": o.OrderID, "cents": o.Cents}); err != nil {
		return err
	}
	return oncebox.Publish(ctx, invoices, Invoiced{o.OrderID})
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatalln("mongodb:", err)
	}
}

func run(ctx context.Context) error {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(os.Getenv("ONCEBOX_MONGODB_URL"))))
	if err != nil {
		return err
	}
	defer client.Disconnect(ctx)
	db := client.Database(shop)
	defer db.Drop(ctx)
	st, err := mongodb.New(db, mongodb.Config{})
	if err != nil {
		return err
	}
	if err := st.Prepare(ctx); err != nil {
		return err
	}
	if err := db.CreateCollection(ctx, "invoices"); err != nil {
		return err
	}
	s := oncebox.New(oncebox.On(st), oncebox.Config{Broker: nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}})
	oncebox.Handle(s, "billing", orders, bill)
	oncebox.Handle(s, "listening", invoices, func(context.Context, *mongo.Database, Invoiced) error { return nil })

	// The example stops when all is handled; a real service runs until shutdown.
	running, stop := context.WithCancel(ctx)
	defer stop()
	var deliveries, events atomic.Int64
	for name, count := range map[string]*atomic.Int64{"billing": &deliveries, "listening": &events} {
		s.Configure(func(c *oncebox.Settings) {
			c.OnEvent = func(context.Context, consumer.Event) {
				if count.Add(1); deliveries.Load() >= 20 && events.Load() >= 10 {
					stop()
				}
			}
		}, name)
	}
	if err := produce(ctx, s, db); err != nil {
		return err
	}
	if err := s.Run(running); err != nil {
		return err
	}
	billed, err := db.Collection("invoices").CountDocuments(ctx, bson.M{})
	fmt.Printf("RESULT store=mongodb deliveries=%d invoices=%d events=%d\n", deliveries.Load(), billed, events.Load())
	return err
}

// produce stores the orders in the outbox, in a transaction of its own.
func produce(ctx context.Context, s *oncebox.Service[*mongo.Database], db *mongo.Database) error {
	return db.Client().UseSession(ctx, func(ctx context.Context) error {
		_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (any, error) {
			for i := range 20 {
				if err := s.PublishTx(ctx, db, orders, OrderPlaced{fmt.Sprint("order-", i%10), 100}); err != nil {
					return nil, err
				}
			}
			return nil, nil
		})
		return err
	})
}
