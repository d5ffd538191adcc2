package layouts_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/store/redis"
)

// The roles by which shop chooses what to store.
var (
	_ transactional = (*dynamodb.Store)(nil)
	_ whole         = (*mongodb.Store)(nil)
)

func address(t *testing.T, variable string) string {
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test/all`, which starts the servers", variable)
	return os.Getenv(variable)
}

func TestRelease_OnMongoDBHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOver(t, func(t *testing.T, place string, keys store.AEAD) (backend, func()) {
		hosts, settings, _ := strings.Cut(address(t, "ONCEBOX_MONGODB_URL"), "?")
		st, err := mongodb.Connect(strings.TrimSuffix(hosts, "/")+"/"+place+"?"+settings, mongodb.Config{Encryption: keys})
		require.NoError(t, err)
		t.Cleanup(func() { _ = st.Database().Client().Disconnect(context.Background()) })
		return st, func() { _ = st.Database().Drop(context.Background()) }
	})
}

func TestRelease_OnRedisHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOver(t, func(t *testing.T, place string, keys store.AEAD) (backend, func()) {
		options, err := goredis.ParseURL(address(t, "ONCEBOX_REDIS_URL"))
		require.NoError(t, err)
		options.ReadTimeout = patience
		client := goredis.NewClient(options)
		t.Cleanup(func() { _ = client.Close() })
		st, err := redis.New(client, redis.Config{Keeps: redis.MayForget, Prefix: place, Encryption: keys, Logger: silent})
		require.NoError(t, err)
		return st, func() { client.Del(context.Background(), client.Keys(context.Background(), "{"+place+":*").Val()...) }
	})
}

func TestRelease_OnDynamoDBHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOver(t, func(t *testing.T, place string, keys store.AEAD) (backend, func()) {
		access, err := dynamotest.Environment()
		require.NoError(t, err)
		client := sdk.New(sdk.Options{
			BaseEndpoint: &access.Endpoint, Region: access.Region, HTTPClient: new(dynamotest.Client),
			Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
				return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
			}),
		})
		st, err := dynamodb.New(client, dynamodb.Config{Table: place, Encryption: keys})
		require.NoError(t, err)
		return st, func() { _, _ = client.DeleteTable(context.Background(), &sdk.DeleteTableInput{TableName: &place}) }
	})
}
