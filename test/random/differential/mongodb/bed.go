package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// bed is what all programs share.
type bed struct {
	sides  map[bool]*side // by whether they are sharded
	broker brokers.Broker
	keys   *sealed.Keys
	sink   *sink
	stop   context.CancelFunc
	upkeep sync.WaitGroup
}

// side is a database with its relay and sweeper.
type side struct {
	url   string
	plain *mongo.Database
	store *mongodb.Store
}

func openBed(ctx context.Context) (b *bed, err error) {
	b = &bed{sides: make(map[bool]*side), sink: &sink{events: make(map[string]map[string][]string)}}
	ctx, b.stop = context.WithCancel(ctx)
	if b.keys, err = sealed.New(); err != nil {
		return b, err
	}
	if b.broker, err = brokers.Open(ctx, brokers.NATS, brokers.Environment()); err != nil {
		return b, err
	}
	return b, errors.Join(b.openSide(ctx, false, os.Getenv("ONCEBOX_MONGODB_URL")), b.openSide(ctx, true, os.Getenv("ONCEBOX_MONGODB_SHARDED_URL")))
}

func (b *bed) openSide(ctx context.Context, sharded bool, url string) error {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url)))
	if err != nil {
		return errors.New("MongoDB has no address; `make` runs commands behind test/env, which starts the servers")
	}
	on := &side{url: url, plain: client.Database("differential_" + strings.ToLower(rand.Text()[:8]))}
	b.sides[sharded] = on
	if on.store, err = mongodb.New(on.plain, mongodb.Config{Encryption: b.keys}); err != nil {
		return err
	}
	var shards []string
	if !sharded {
		err = errors.Join(on.store.Prepare(ctx), only(on.plain.Collection("books").Indexes().CreateOne(ctx, mongo.IndexModel{Keys: bson.M{"tenant": 1}})))
	} else if err = client.Database("config").Collection("shards").Distinct(ctx, "_id", bson.M{}).Decode(&shards); err == nil {
		ranges := map[string]string{"": shards[0], "m": shards[len(shards)-1]}
		err = on.store.Shard(ctx, mongodb.Placement{Ranges: ranges, Collections: map[string]string{"books": "tenant"}})
	}
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(on.store, b.sink, outbox.RelayConfig{PollMax: 100 * time.Millisecond, LeaseFor: time.Minute})
	sweeper, wrong := consumer.NewSweeper(on.store, consumer.SweeperConfig{Every: time.Second})
	if err = errors.Join(err, wrong); err == nil {
		b.upkeep.Go(func() { _ = relay.Run(ctx) }) // one that stops stalls the trials
		b.upkeep.Go(func() { _ = sweeper.Run(ctx) })
	}
	return err
}

func only[T any](_ T, err error) error { return err }

func (b *bed) close(ctx context.Context) {
	b.stop()
	b.upkeep.Wait()
	for _, on := range b.sides {
		_ = errors.Join(on.plain.Drop(ctx), on.plain.Client().Disconnect(ctx))
	}
	if b.broker != nil {
		b.broker.Close()
	}
}

// storeFor returns a store on a client of the program's own.
func (b *bed) storeFor(on *side, p program) (*mongodb.Store, error) {
	with, config := options.Client().ApplyURI(on.url), mongodb.Config{}
	with.SetDialer(&cutter{unasked: p.has("cut")})
	mongodb.Guard(with)
	if p.has("encrypted") {
		config.Encryption = b.keys
	}
	client, err := mongo.Connect(with)
	if err != nil {
		return nil, err
	}
	return mongodb.New(client.Database(on.plain.Name()), config)
}

// awaitEnd prints what was left if it gives up.
func (b *bed) awaitEnd(ctx context.Context, on *side, name string) (ended bool) {
	left := ctx.Err()
	for again := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-again {
		if found := b.whatIsLeft(ctx, on, name); found == nil {
			return true
		} else if ctx.Err() == nil {
			left = found
		}
	}
	fmt.Fprintf(os.Stderr, "%s has stalled: %v\n", name, left)
	return false
}

// whatIsLeft looks along the way of a message, so that none slips through between two looks.
func (b *bed) whatIsLeft(ctx context.Context, on *side, name string) error {
	if done, total, err := b.broker.Progress(ctx, name); err != nil || done < total {
		return errors.Join(fmt.Errorf("%d of %d messages are acked", done, total), err)
	}
	return on.plain.Client().UseSession(ctx, func(ctx context.Context) error {
		_ = mongo.SessionFromContext(ctx).AdvanceOperationTime(&bson.Timestamp{T: 1}) // it then waits for commits on several shards
		open := bson.M{"$or": bson.A{bson.M{"topic": name}, bson.M{"name": "saga_" + name, "status": store.SagaRunning}}}
		for _, collection := range []string{"oncebox_deferred", "oncebox_sagas", "oncebox_outbox"} {
			if left, err := on.plain.Collection(collection).CountDocuments(ctx, open); err != nil || left > 0 {
				return errors.Join(fmt.Errorf("%d are left in %s", left, collection), err)
			}
		}
		return nil
	})
}

// sink keeps the payloads of each topic by account.
type sink struct {
	mu     sync.Mutex
	events map[string]map[string][]string
}

func (s *sink) Publish(_ context.Context, page outbox.Page) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range page.Messages {
		if s.events[one.Topic] == nil {
			s.events[one.Topic] = make(map[string][]string)
		}
		s.events[one.Topic][one.Key[:1]] = append(s.events[one.Topic][one.Key[:1]], string(one.Payload))
	}
	return make([]error, len(page.Messages))
}

func (s *sink) take(topic string) map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := make(map[string][]string)
	maps.Copy(events, s.events[topic])
	delete(s.events, topic)
	return events
}

// The comments by which a write asks for a cut.
const loseRequest, loseAnswer = "lose the request", "lose the answer"

// cutter cuts the connections of the writes that ask for it.
type cutter struct {
	// unasked also loses the answers to the first two commits, and cuts the connection before a later write is sent.
	unasked          bool
	commits, updates atomic.Int64
}

func (c *cutter) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &cutConn{Conn: conn, by: c}, nil
}

type cutConn struct {
	net.Conn
	by   *cutter
	deaf bool
}

func (c *cutConn) Write(command []byte) (int, error) {
	has := func(text string) bool { return bytes.Contains(command, []byte(text)) }
	if has(loseRequest) || c.by.unasked && has("$push") && c.by.updates.Add(1) == 3 {
		return 0, errors.Join(c.Close(), io.ErrClosedPipe)
	}
	c.deaf = has(loseAnswer) || c.by.unasked && has("commitTransaction") && c.by.commits.Add(1) <= 2
	return c.Conn.Write(command)
}

func (c *cutConn) Read(into []byte) (int, error) {
	count, err := c.Conn.Read(into)
	if c.deaf {
		return 0, errors.Join(c.Close(), io.ErrUnexpectedEOF)
	}
	return count, err
}
