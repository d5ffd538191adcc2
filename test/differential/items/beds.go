package main

import (
	"context"
	"crypto/rand"
	"errors"
	"os"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/redis"
	"github.com/oncebox/oncebox/test/races/rig"
)

type storage interface {
	consumer.LeasedStore
	store.DeadLetters
}

// bed is where one program runs.
type bed struct {
	// stores has one for each process.
	stores []storage
	book   func(ctx context.Context, account string, entries []string) error
	booked func(ctx context.Context) ([]string, error)
	// inject begins faults, if they are wanted, and returns what ends them.
	inject func(wanted bool) (end func())
	close  func(ctx context.Context)
}

var beds = map[string]func(context.Context, program, store.AEAD) (*bed, error){"redis": onRedis, "dynamodb": onDynamoDB}

func (p program) processes() int {
	if p.has(twoStores) {
		return 2
	}
	return 1
}

func onRedis(_ context.Context, p program, keys store.AEAD) (*bed, error) {
	b := &bed{close: func(context.Context) {}, inject: func(bool) func() { return func() {} }}
	address, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	if err != nil {
		return b, errors.New("Redis has no address; `make` runs commands behind test/env, which starts the servers")
	}
	address.ReadTimeout = patience
	client, prefix := goredis.NewClient(address), "differential-"+rand.Text()
	b.close = func(ctx context.Context) {
		for _, key := range client.Keys(ctx, "*"+prefix+"*").Val() {
			client.Del(ctx, key)
		}
		_ = client.Close()
	}
	b.book = func(ctx context.Context, _ string, entries []string) error {
		if len(entries) == 0 {
			return nil
		}
		return client.RPush(ctx, prefix, entries).Err()
	}
	b.booked = func(ctx context.Context) ([]string, error) {
		entries, err := client.LRange(ctx, prefix, 0, -1).Result()
		return append([]string(nil), entries...), err
	}
	for range p.processes() {
		st, err := redis.New(client, redis.Config{Keeps: redis.ByService, Prefix: prefix, Encryption: keys})
		if err != nil {
			return b, err
		}
		b.stores = append(b.stores, st)
	}
	return b, nil
}

func onDynamoDB(ctx context.Context, p program, keys store.AEAD) (*bed, error) {
	b, config := &bed{close: func(context.Context) {}}, dynamodb.Config{Table: "differential-" + rand.Text(), Encryption: keys}
	d, err := rig.OpenDynamoDB("", config)
	for i := 0; i < p.processes() && err == nil; i++ {
		var st *dynamodb.Store
		st, err = dynamodb.New(d.Client, config)
		b.stores = append(b.stores, st)
	}
	if err != nil {
		return b, err
	}
	b.booked, b.close = d.Notes, func(ctx context.Context) { _ = d.Remove(ctx) }
	b.inject = func(wanted bool) func() {
		if wanted {
			d.Wire.Inject(dynamotest.AtRandom(p.seed, 0.03, dynamotest.Lost, dynamotest.Unsent, dynamotest.Throttled, dynamotest.Conflict))
		}
		return func() { d.Wire.Inject(nil) }
	}
	b.book = func(ctx context.Context, account string, entries []string) (err error) {
		for _, entry := range entries {
			err = errors.Join(err, dynamodb.Add(ctx, d.Put(rand.Text(), entry)), b.send(ctx, store.Message{Topic: "booked", Key: account, Payload: []byte(entry)}))
		}
		return err
	}
	return b, d.Create(ctx)
}

// send appends through the store whose transaction ctx has.
func (b *bed) send(ctx context.Context, one store.Message) (err error) {
	for _, st := range b.stores {
		to, _ := st.(store.Appender)
		if err = to.Append(ctx, one); !errors.Is(err, store.ErrNoTx) {
			break
		}
	}
	return err
}
