package layouts_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/store/redis"
)

// The roles by which shop chooses what to store.
var (
	_ transactional   = (*dynamodb.Store)(nil)
	_ withSagas       = (*mongodb.Store)(nil)
	_ withSagas       = (*postgres.Store)(nil)
	_ store.Deferring = (*mongodb.Store)(nil)
	_ store.Deferring = (*postgres.Store)(nil)
)

// place is a schema, database, prefix or table, with the store in it.
type place struct {
	st backend
	// migrate is `oncebox migrate up`.
	migrate func(context.Context) error
	remove  func()
	// service returns a service on the store, whose consumer passes its orders to book.
	service func(config oncebox.Config, book func(order)) service
}

// openers open a place in each store. keys may be nil.
var openers = map[string]func(t *testing.T, name string, keys store.AEAD) place{
	"Postgres": openPostgres, "MongoDB": openMongoDB, "Redis": openRedis, "DynamoDB": openDynamoDB,
}

func openPostgres(t *testing.T, name string, keys store.AEAD) place {
	pool, config := connectToPostgres(t), postgres.Config{Schema: name, Encryption: keys}
	st, err := postgres.New(pool, config)
	require.NoError(t, err)
	return place{
		st: st, service: booking(oncebox.Pool(pool, config)),
		migrate: func(ctx context.Context) error { return migratePostgres(ctx, pool, name) },
		remove:  func() { _, _ = pool.Exec(context.Background(), `DROP SCHEMA `+name+` CASCADE`) },
	}
}

func openMongoDB(t *testing.T, name string, keys store.AEAD) place {
	hosts, settings, _ := strings.Cut(address(t, "ONCEBOX_MONGODB_URL"), "?")
	st, err := mongodb.Connect(strings.TrimSuffix(hosts, "/")+"/"+name+"?"+settings, mongodb.Config{Encryption: keys})
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Database().Client().Disconnect(context.Background()) })
	return place{st: st, migrate: st.Prepare, service: booking(oncebox.On(st)), remove: func() { _ = st.Database().Drop(context.Background()) }}
}

func openRedis(t *testing.T, name string, keys store.AEAD) place {
	options, err := goredis.ParseURL(address(t, "ONCEBOX_REDIS_URL"))
	require.NoError(t, err)
	options.ReadTimeout = patience
	client := goredis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	st, err := redis.New(client, redis.Config{Keeps: redis.MayForget, Prefix: name, Encryption: keys, Logger: silent})
	require.NoError(t, err)
	return place{
		st: st, migrate: st.Prepare, service: bookingUnderALease(oncebox.On(st)),
		remove: func() { client.Del(context.Background(), client.Keys(context.Background(), "{"+name+":*").Val()...) },
	}
}

func openDynamoDB(t *testing.T, name string, keys store.AEAD) place {
	access, err := dynamotest.Environment()
	require.NoError(t, err)
	client := sdk.New(sdk.Options{
		BaseEndpoint: &access.Endpoint, Region: access.Region, HTTPClient: new(dynamotest.Client),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
		}),
	}, dynamodb.Guard)
	st, err := dynamodb.New(client, dynamodb.Config{Table: name, Encryption: keys})
	require.NoError(t, err)
	return place{
		st: st, migrate: st.Prepare, service: booking(oncebox.On(st)),
		remove: func() { _, _ = client.DeleteTable(context.Background(), &sdk.DeleteTableInput{TableName: &name}) },
	}
}
