package mongodb_test

import (
	"context"
	"log"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/store/mongodb"
)

func ExampleNew() {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI("mongodb://localhost")))
	if err != nil {
		log.Fatal(err)
	}
	st, err := mongodb.New(client.Database("shop"), mongodb.Config{})
	if err != nil {
		log.Fatal(err)
	}
	if err := st.Prepare(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func ExampleStore_Shard() {
	st, err := mongodb.Connect("mongodb://localhost/shop", mongodb.Config{})
	if err != nil {
		log.Fatal(err)
	}
	place := func(ctx context.Context) error {
		err := st.Shard(ctx, mongodb.Placement{
			Ranges:      map[string]string{"": "shard0", "m": "shard1"}, // tenants from "m" on are on shard1
			Collections: map[string]string{"invoices": "tenant"},
		})
		return err
	}
	if err := place(context.Background()); err != nil {
		log.Fatal(err)
	}
}
