package mongodb_test

import (
	"context"
	"log"

	"github.com/oncebox/oncebox/store/mongodb"
)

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
