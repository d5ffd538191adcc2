// Command stores measures what oncebox costs on each store that the environment names: on MongoDB, as a replica set and as a
// cluster that is sharded by tenant; on Redis beside Postgres (guard.go); and on DynamoDB (units.go, calls.go).
//
// Each variant handles eight messages at once, and runs for a moment in each round. A result is the median, over the rounds,
// of its rate divided by that of its base in the same round. On MongoDB each message inserts one document, and the base is a
// plain write with the concern "majority".
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

const batchSize = 25

// tenants have a worker each. Those from "m" on are on the second shard.
var tenants = []string{"acme", "bolt", "crane", "delta", "north", "orbit", "pine", "quill"}

func main() {
	if err := run(context.Background(), os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "stores:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("stores", flag.ContinueOnError)
	rounds := flags.Int("rounds", 9, "rounds")
	length := flags.Duration("for", time.Second, "time of each variant in a round")
	records := flags.Int("records", 20_000, "records by which the memory of Redis is divided")
	messages := flags.Int("messages", 200, "messages by which the requests to DynamoDB are divided")
	delayed := flags.Int("delayed", 10_000, "delayed messages beside a call on DynamoDB")
	if err := flags.Parse(args); err != nil || min(*rounds, *records, *messages, *delayed) < 1 {
		return errors.Join(err, errors.New("see -help"))
	}
	line := "STORES"
	for _, on := range [][2]string{{"set", "ONCEBOX_MONGODB_URL"}, {"sharded", "ONCEBOX_MONGODB_SHARDED_URL"}} {
		url := os.Getenv(on[1])
		if url == "" {
			continue
		}
		ratios, err := measure(ctx, url, on[0] == "sharded", *rounds, *length, out)
		if err != nil {
			return fmt.Errorf("%s: %w", on[0], err)
		}
		line += fmt.Sprintf(" %s_single=%.2f %[1]s_batch=%.2[3]f", on[0], ratios["single"], ratios["batch"])
	}
	if url := os.Getenv(rig.RedisVariable); url != "" {
		result, err := measureGuards(ctx, url, *records, *rounds, *length, out)
		if err != nil {
			return fmt.Errorf("redis: %w", err)
		}
		line += result
	}
	if os.Getenv(dynamotest.Variable) != "" {
		result, err := measureUnits(ctx, *messages, out)
		if err != nil {
			return fmt.Errorf("dynamodb: %w", err)
		}
		calls, err := measureCalls(ctx, *delayed, out)
		if err != nil {
			return fmt.Errorf("dynamodb: %w", err)
		}
		line += result + calls
	}
	fmt.Fprintln(out, line)
	return nil
}

// variant handles some messages of a tenant, and returns how many.
type variant struct {
	name   string
	handle handler
}

type handler = func(ctx context.Context, tenant string) (int, error)

func measure(ctx context.Context, url string, sharded bool, rounds int, length time.Duration, out io.Writer) (map[string]float64, error) {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url).SetWriteConcern(writeconcern.Majority())))
	if err != nil {
		return nil, errors.New("its address can't be parsed")
	}
	defer client.Disconnect(ctx)
	db := client.Database("bench_" + strings.ToLower(rand.Text()[:8]))
	defer db.Drop(ctx)
	all, err := prepare(ctx, db, sharded)
	if err != nil {
		return nil, err
	}
	title := map[bool]string{false: "replica set", true: "sharded"}[sharded]
	return compare(ctx, title, all, rounds, length, out)
}

// compare returns the ratio of each variant to the first.
func compare(ctx context.Context, title string, all []variant, rounds int, length time.Duration, out io.Writer) (_ map[string]float64, err error) {
	rates, ratios := make(map[string][]float64), make(map[string][]float64)
	for round := range rounds + 1 { // the first warms up
		now := make(map[string]float64)
		for i := range all {
			one := all[(i+round)%len(all)]
			if now[one.name], err = rateOf(ctx, one, length); err != nil {
				return nil, fmt.Errorf("%s: %w", one.name, err)
			}
		}
		for name, rate := range now {
			if round > 0 {
				rates[name], ratios[name] = append(rates[name], rate), append(ratios[name], rate/now[all[0].name])
			}
		}
	}
	medians := make(map[string]float64)
	fmt.Fprintf(out, "%-12s %10s %6s\n", title, "a second", "ratio")
	for _, one := range all {
		medians[one.name] = median(ratios[one.name])
		fmt.Fprintf(out, "%-12s %10.0f %6.2f\n", one.name, median(rates[one.name]), medians[one.name])
	}
	return medians, nil
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func rateOf(ctx context.Context, one variant, length time.Duration) (float64, error) {
	var handled atomic.Int64
	var workers errgroup.Group
	began := time.Now()
	for _, tenant := range tenants {
		workers.Go(func() error {
			for time.Since(began) < length {
				count, err := one.handle(ctx, tenant)
				if handled.Add(int64(count)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := workers.Wait()
	return float64(handled.Load()) / time.Since(began).Seconds(), err
}

func prepare(ctx context.Context, db *mongo.Database, sharded bool) ([]variant, error) {
	st, err := mongodb.New(db, mongodb.Config{})
	if err != nil {
		return nil, err
	}
	var shards []string
	if !sharded {
		err = errors.Join(st.Prepare(ctx), db.CreateCollection(ctx, "invoices"))
	} else if err = db.Client().Database("config").Collection("shards").Distinct(ctx, "_id", bson.M{}).Decode(&shards); err == nil {
		ranges := map[string]string{"": shards[0], "m": shards[len(shards)-1]}
		err = st.Shard(ctx, mongodb.Placement{Ranges: ranges, Collections: map[string]string{"invoices": "tenant"}})
	}
	if err != nil {
		return nil, err
	}
	key := func(msg *message.Message) (dedup.Key, error) {
		return dedup.Key{Scope: msg.Metadata.Get("tenant"), ID: msg.Metadata.Get("order")}, nil
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.KeyFunc(key)})
	if err != nil {
		return nil, err
	}
	return variants(st, billing), nil
}

func variants(st *mongodb.Store, billing *consumer.Consumer) []variant {
	invoices := st.Database().Collection("invoices")
	write := func(ctx context.Context, tenant string) (int, error) {
		_, err := invoices.InsertOne(ctx, bson.D{{Key: "tenant", Value: tenant}, {Key: "cents", Value: 100}})
		return 1, err
	}
	bill := func(event bool) message.HandlerFunc {
		return billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			_, err := write(msg.Context(), msg.Metadata.Get("tenant"))
			if err == nil && event {
				err = st.Append(msg.Context(), outbox.Message{Topic: "invoices", Key: msg.Metadata.Get("order")})
			}
			return nil, err
		})
	}
	silent, announcing := bill(false), bill(true)
	deliver := func(to message.HandlerFunc, order func() string) handler {
		return func(ctx context.Context, tenant string) (int, error) {
			_, err := to(orderOf(ctx, tenant, order()))
			return 1, err
		}
	}
	return []variant{
		{"plain", write},
		{"transaction", inTransaction(st, write)},
		{"by hand", inTransaction(st, claimByHand(st), write)},
		{"single", deliver(silent, rand.Text)},
		{"event", deliver(announcing, rand.Text)},
		{"duplicate", deliver(silent, func() string { return "again" })},
		{"batch", func(ctx context.Context, tenant string) (acked int, err error) {
			messages := make([]*message.Message, batchSize)
			for i := range messages {
				messages[i] = orderOf(ctx, tenant, rand.Text())
			}
			_, err = silent(consumer.NewBatch(ctx, nil, messages))
			for _, msg := range messages {
				select {
				case <-msg.Acked():
					acked++
				default:
				}
			}
			return acked, err
		}},
	}
}

// inTransaction returns a handler that makes the writes in a transaction of the driver's own.
func inTransaction(st *mongodb.Store, writes ...handler) handler {
	return func(ctx context.Context, tenant string) (int, error) {
		return 1, st.Database().Client().UseSession(ctx, func(ctx context.Context) error {
			_, err := mongo.SessionFromContext(ctx).WithTransaction(ctx, func(ctx context.Context) (_ any, err error) {
				for i := 0; i < len(writes) && err == nil; i++ {
					_, err = writes[i](ctx, tenant)
				}
				return nil, err
			})
			return err
		})
	}
}

// claimByHand inserts a document like a claim, with no code of the store's.
func claimByHand(st *mongodb.Store) handler {
	claims := st.Database().Collection("oncebox_claims")
	return func(ctx context.Context, tenant string) (int, error) {
		_, err := claims.InsertOne(ctx, bson.M{"_id": []byte(rand.Text()[:16]), "scope": tenant, "consumer": "by hand", "at": time.Now().UnixMicro()})
		return 1, err
	}
}

func orderOf(ctx context.Context, tenant, order string) *message.Message {
	msg := message.NewMessageWithContext(ctx, order, nil)
	msg.Metadata = message.Metadata{"tenant": tenant, "order": order}
	return msg
}
