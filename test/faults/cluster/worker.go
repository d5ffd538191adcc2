package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// workerVariable holds a worker's job.
const workerVariable = "ONCEBOX_CLUSTER_WORKER"

type job struct {
	URL, Database, Broker, Payments, Balances, Member string
	Batch                                             int
}

// balance is the event of a payment: its account's count after it.
type balance struct {
	Account, Payment string
	Count            int
}

func openStore(url, database string) (*mongodb.Store, error) {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url).SetHeartbeatInterval(time.Second)))
	if err != nil {
		return nil, err
	}
	return mongodb.New(client.Database(database), mongodb.Config{})
}

func keyOf(msg *message.Message) (dedup.Key, error) {
	return dedup.Key{Scope: msg.Metadata.Get("tenant"), ID: msg.Metadata.Get("payment")}, nil
}

// work runs a consumer and a relay until the process is stopped.
func work(ctx context.Context, encoded string) error {
	var told job
	if err := json.Unmarshal([]byte(encoded), &told); err != nil {
		return err
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	st, err := openStore(told.URL, told.Database)
	if err != nil {
		return err
	}
	broker, err := brokers.Open(ctx, told.Broker, brokers.Environment())
	if err != nil {
		return err
	}
	sink, _, err := broker.Sink(ctx)
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{LeaseFor: 5 * time.Second})
	if err != nil {
		return err
	}
	crediting, err := consumer.New(st, consumer.Config{Name: "crediting", Key: consumer.KeyFunc(keyOf), NackDelay: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	sub, err := broker.Subscriber(told.Payments, brokers.Reading{Member: told.Member, Concurrency: 2, Batch: told.Batch, Back: 10 * time.Second, NackDelay: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("crediting", told.Payments, sub, func(msg *message.Message) error {
		return credit(msg.Context(), st, told.Balances, msg.Metadata)
	}).AddMiddleware(crediting.Middleware)
	return relay.RunAround(ctx, router.Run)
}

// credit has no unique index to lean on: a payment that runs twice is in its account twice.
func credit(ctx context.Context, st *mongodb.Store, topic string, of message.Metadata) error {
	var account struct{ Count int }
	err := st.Database().Collection("accounts").FindOneAndUpdate(ctx,
		bson.M{"tenant": of["tenant"], "_id": of["account"]}, bson.M{"$inc": bson.M{"count": 1}, "$push": bson.M{"payments": of["payment"]}},
		options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After).SetProjection(bson.M{"count": 1})).Decode(&account)
	if err != nil {
		return fmt.Errorf("credit: %w", err)
	}
	failpoint.Hit(failpoint.Written)
	payload, err := json.Marshal(balance{of["account"], of["payment"], account.Count})
	if err != nil {
		return err
	}
	return st.Append(ctx, outbox.Message{Topic: topic, Key: of["account"], Payload: payload})
}
