package items_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/redis"
)

// refusalOf returns the error of a service's start, or nil once it has said that it waits.
func refusalOf[Tx any](t *testing.T, db oncebox.Database[Tx]) error {
	var log journal
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s := oncebox.New(db, oncebox.Config{NoRelay: true, NoSignals: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	require.Eventually(t, func() bool { return len(ended) > 0 || strings.Contains(log.String(), "service waits") }, patience, glance)
	stop()
	return <-ended
}

func TestRun_WaitsForRedisButNotWithAWrongPassword(t *testing.T) {
	t.Parallel()
	on := func(options *goredis.Options) error {
		client := goredis.NewClient(options)
		defer client.Close()
		st, err := redis.New(client, redis.Config{Keeps: redis.MayForget})
		require.NoError(t, err)
		return refusalOf(t, oncebox.On(st))
	}
	gone := httptest.NewServer(nil)
	gone.Close()
	require.NoError(t, on(&goredis.Options{Addr: gone.Listener.Addr().String()}))
	options, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	require.NoError(t, err)
	options.Username, options.Password = "shop", "mistyped"
	require.ErrorIs(t, on(options), store.ErrNoRights)
}

func TestRun_WaitsForDynamoDBButNotWithAWrongKey(t *testing.T) {
	t.Parallel()
	on := func(status int, code string) error {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"__type": "`+code+`"}`, status) }))
		defer server.Close()
		if status == 0 {
			server.Close()
		}
		client := sdk.New(sdk.Options{BaseEndpoint: &server.URL, Region: "local", Credentials: aws.AnonymousCredentials{}, Retryer: aws.NopRetryer{}}, dynamodb.Guard)
		st, err := dynamodb.New(client, dynamodb.Config{Table: "shop"})
		require.NoError(t, err)
		return refusalOf(t, oncebox.On(st))
	}
	require.NoError(t, on(0, ""))
	require.NoError(t, on(http.StatusServiceUnavailable, "ServiceUnavailable"))
	require.ErrorIs(t, on(http.StatusBadRequest, "UnrecognizedClientException"), store.ErrNoRights)
}
