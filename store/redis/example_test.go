package redis_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

func ExampleNew() {
	options, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	if err != nil {
		log.Fatal(err)
	}
	st, err := redis.New(goredis.NewClient(options), redis.Config{Keeps: redis.ByService})
	if err != nil {
		log.Fatal(err)
	}
	mails, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: consumer.Config{Name: "mails", Key: consumer.NoMessages()}, Recovery: consumer.Manual()})
	if err != nil {
		log.Fatal(err)
	}
	request := consumer.Request{Key: dedup.Key{Scope: "welcome", ID: rand.Text()}}
	for range 2 {
		if _, err := mails.Do(context.Background(), request, func(context.Context) (store.Answer, error) {
			fmt.Println("sent")
			return store.Answer{}, nil
		}); err != nil {
			log.Fatal(err)
		}
	}
	// Output: sent
}
