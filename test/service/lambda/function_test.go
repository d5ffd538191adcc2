package lambda_test

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/aws"
	awsdb "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/jackc/pgx/v5/pgxpool"
	goredis "github.com/redis/go-redis/v9"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/store/redis"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// The stores. On Redis the handler is leased, and publishes nothing.
const (
	onDynamoDB = "DynamoDB"
	onPostgres = "Postgres"
	onRedis    = "Redis"
	onMongoDB  = "MongoDB"
)

// deploymentVariable makes the test binary an instance.
const deploymentVariable = "LAMBDA_TEST_DEPLOYMENT"

func TestMain(m *testing.M) {
	if said := os.Getenv(deploymentVariable); said != "" {
		f := new(function)
		if err := errors.Join(json.Unmarshal([]byte(said), &f.deployment), f.open()); err != nil {
			log.Fatalln("instance:", err)
		}
		lambda.Start(f.handler)
	}
	m.Run()
}

// Order says by the beginning of its ID what its handler does: bad fails, slow times out, hung ignores its timeout, and
// later delays its event.
type Order struct {
	ID string `once:"key,nofingerprint"`
}

// deployment is what all instances have in common.
type deployment struct {
	// Name is that of the store's table, schema, prefix or database.
	Store, Name, DSN string
	Orders, Invoices string

	Unconfirmed, TakesAll bool
	MaxAttempts           int
}

// function is an instance in this process.
type function struct {
	deployment
	config  oncebox.Config
	handler lambda.Handler
	store   store.Repairs
	mended  atomic.Bool // every order succeeds

	sqs      sqstest.Wire
	dynamo   dynamotest.Client
	requests func() any // to the store so far
	remove   func()     // deletes the store's data, and closes its client

	mu   sync.Mutex // guards the rest
	runs []string
	log  strings.Builder
}

func (f *function) open() error {
	ctx := context.Background()
	client, err := sqstest.NewClient(&f.sqs)
	if err != nil {
		return err
	}
	f.config.Broker, f.config.Migrate, f.config.Logger = sqs.Broker{Client: client}, true, slog.New(slog.NewTextHandler(f, nil))
	return map[string]func(context.Context) error{onDynamoDB: f.openDynamoDB, onPostgres: f.openPostgres, onRedis: f.openRedis, onMongoDB: f.openMongoDB}[f.Store](ctx)
}

func (f *function) openDynamoDB(ctx context.Context) error {
	at, err := dynamotest.Environment()
	if err != nil {
		return err
	}
	client := awsdb.New(awsdb.Options{
		BaseEndpoint: &at.Endpoint, Region: at.Region, HTTPClient: &f.dynamo,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: at.KeyID, SecretAccessKey: at.Secret, SessionToken: at.Token}, nil
		}),
	}, dynamodb.Guard)
	st, err := dynamodb.New(client, dynamodb.Config{Table: f.Name, SkewBuffer: time.Second})
	f.store, f.requests = st, func() any { return f.dynamo.Counts() }
	f.remove = func() { _, _ = client.DeleteTable(ctx, &awsdb.DeleteTableInput{TableName: &f.Name}) }
	serve(f, oncebox.On(st))
	return err
}

func (f *function) openPostgres(ctx context.Context) error {
	pool, err := pgxpool.New(ctx, f.DSN)
	if err != nil {
		return err
	}
	f.requests, f.remove = func() any { return pool.Stat().AcquireCount() }, pool.Close
	f.store = serve(f, oncebox.Pool(pool, postgres.Config{Schema: f.Name})).Store()
	return nil
}

func (f *function) openRedis(ctx context.Context) error {
	at, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	if err != nil {
		return err
	}
	client := goredis.NewClient(at)
	st, err := redis.New(client, redis.Config{Keeps: redis.MayForget, Prefix: f.Name, Logger: f.config.Logger})
	f.store, f.requests = st, func() any { return client.PoolStats().Hits + client.PoolStats().Misses }
	f.remove = func() {
		for _, key := range client.Keys(ctx, "{"+f.Name+":*").Val() {
			client.Del(ctx, key)
		}
		_ = client.Close()
	}
	serve(f, oncebox.On(st))
	return err
}

func (f *function) openMongoDB(ctx context.Context) error {
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(f.DSN)))
	if err != nil {
		return err
	}
	st, err := mongodb.New(client.Database(f.Name), mongodb.Config{Logger: f.config.Logger})
	f.store, f.remove = st, func() { _, _ = client.Database(f.Name).Drop(ctx), client.Disconnect(ctx) }
	serve(f, oncebox.On(st))
	return err
}

func serve[Tx any](f *function, db oncebox.Database[Tx]) *oncebox.Service[Tx] {
	s := oncebox.New(db, f.config)
	s.Configure(func(c *oncebox.Settings) { // these outlast a brief call
		if c.MaxAttempts, c.HandlerTimeout = f.MaxAttempts, 45*time.Second; f.Store == onRedis {
			c.Lease = time.Minute
		}
	})
	switch {
	case f.Store == onRedis:
		oncebox.HandleLeased(s, "billing", f.Orders, consumer.SafeToRepeat(24*time.Hour), func(ctx context.Context, o Order) (any, error) {
			f.note(o.ID)
			return nil, f.bill(ctx, o)
		}, nil)
	case f.TakesAll:
		oncebox.HandleAll(s, "billing", f.Orders, func(ctx context.Context, _ Tx, all []Order) (err error) {
			var ids []string
			for i, o := range all {
				ids, err = append(ids, o.ID), errors.Join(err, f.bill(oncebox.ContextOf(ctx, i), o))
			}
			f.note(strings.Join(ids, "+"))
			return err
		})
	default:
		oncebox.Handle(s, "billing", f.Orders, func(ctx context.Context, _ Tx, o Order) error {
			f.note(o.ID)
			return f.bill(ctx, o)
		})
	}
	f.handler = lambda.NewHandler(sqs.Lambda(s, sqs.LambdaConfig{ReportBatchItemFailures: !f.Unconfirmed}))
	return s
}

func (f *function) bill(ctx context.Context, o Order) error {
	is := func(kind string) bool { return strings.HasPrefix(o.ID, kind) && !f.mended.Load() }
	switch {
	case is("bad"):
		return dedup.NoEffect(errors.New("it is refused"))
	case is("slow"):
		<-ctx.Done()
		return ctx.Err()
	case is("hung"):
		select {}
	case f.Store == onRedis:
		return nil
	}
	return oncebox.Publish(ctx, f.Invoices, []byte(o.ID), func(event *outbox.Message) {
		if event.Key = o.ID; is("later") {
			event.Delay = time.Second
		}
	})
}

func (f *function) note(run string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs = append(f.runs, run)
}

func (f *function) ran() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.runs)
}

// Write takes its log.
func (f *function) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

func (f *function) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}
