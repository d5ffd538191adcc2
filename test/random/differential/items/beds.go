package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/redis"
	"github.com/oncebox/oncebox/test/random/races/rig"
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
	// loseAnswer makes a read of the handler's own whose answer never arrives.
	loseAnswer func(ctx context.Context) error
	// before does what a step does before it books.
	before func(ctx context.Context, step string) error
	// inject begins faults, if they are wanted, and returns what ends them.
	inject func(wanted bool) (end func())
	close  func(ctx context.Context)
}

// lossy is the key whose answers are lost, and still that of an entry which never changes.
const lossy, still = "lossy key", "still"

var beds = map[string]func(context.Context, program, store.AEAD) (*bed, error){"redis": onRedis, "dynamodb": onDynamoDB}

func (p program) processes() int {
	if p.has(twoStores) {
		return 2
	}
	return 1
}

func onRedis(_ context.Context, p program, keys store.AEAD) (*bed, error) {
	faulty := newWire(p.seed)
	b := &bed{close: func(context.Context) {}, inject: faulty.inject}
	address, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	if err != nil {
		return b, errors.New("Redis has no address; `make` runs commands behind test/env, which starts the servers")
	}
	address.ReadTimeout = patience
	client, prefix := goredis.NewClient(address), "differential-"+rand.Text()
	wired := *address
	wired.Dialer, wired.MaxRetries, wired.MinRetryBackoff, wired.MaxRetryBackoff = faulty.dial, 10, -1, -1
	shaky := goredis.NewClient(&wired)
	b.loseAnswer = func(ctx context.Context) error { return shaky.Get(ctx, lossy).Err() }
	b.before = func(ctx context.Context, step string) error {
		switch step {
		case ignoresRefusal:
			_ = consumer.Settle(ctx, func(context.Context) error { return nil })
		case ignoresFailure:
			client.LSet(ctx, prefix+still, 0, still)
		case changesNothing:
			return client.LRem(ctx, prefix, 0, still).Err()
		}
		return nil
	}
	b.close = func(ctx context.Context) {
		for _, key := range client.Keys(ctx, "*"+prefix+"*").Val() {
			client.Del(ctx, key)
		}
		_, _ = client.Close(), shaky.Close()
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
		st, err := redis.New(shaky, redis.Config{Keeps: redis.ByService, Prefix: prefix, Encryption: keys})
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
	b.close = func(ctx context.Context) { _ = d.Remove(ctx) }
	b.booked = func(ctx context.Context) ([]string, error) {
		notes, err := d.Notes(ctx)
		return append([]string(nil), slices.DeleteFunc(notes, func(note string) bool { return note == still })...), err
	}
	b.loseAnswer = func(ctx context.Context) error {
		_, err := d.Note(ctx, lossy)
		return err
	}
	b.before = func(ctx context.Context, step string) error {
		switch step {
		case ignoresRefusal:
			_ = b.send(ctx, store.Message{})
		case ignoresFailure: // the guard stops it
			_, _ = d.Client.PutItem(ctx, &sdk.PutItemInput{TableName: d.Books, Item: d.Put(rand.Text(), step).Put.Item})
		case changesNothing:
			seen, err := d.Note(ctx, still)
			return errors.Join(err, dynamodb.AddSeen(ctx, d.Replace(still, seen, still)))
		}
		return nil
	}
	b.inject = func(wanted bool) func() {
		random := dynamotest.AtRandom(p.seed, 0.03, dynamotest.Lost, dynamotest.Unsent, dynamotest.Throttled, dynamotest.Conflict)
		d.Wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
			switch {
			case bytes.Contains(asked.Body, []byte(lossy)):
				return dynamotest.Lost
			case wanted:
				return random(asked)
			}
			return ""
		})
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
