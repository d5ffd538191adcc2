package items_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

func TestService_OnDynamoDBIsOperated(t *testing.T) {
	t.Parallel()
	st, o, _ := onDynamoDB(t)
	s := newShop(t, st)
	var invoices atomic.Int64
	oncebox.Handle(s.Service, "billing", s.topic, func(ctx context.Context, _ *dynamodb.Tx, one Order) error {
		return oncebox.Publish(ctx, s.topic+"-invoices", Order{ID: one.ID})
	})
	oncebox.Handle(s.Service, "mailing", s.topic+"-invoices", func(context.Context, *dynamodb.Tx, Order) error {
		invoices.Add(1)
		return nil
	})
	stop := start(t, s)
	s.isCalm(o)
	place := func(one Order) {
		require.NoError(t, st.Transact(t.Context(), func(ctx context.Context, tx *dynamodb.Tx) error {
			_, err := s.CancelTx(ctx, tx, outbox.Delayed{})
			require.ErrorIs(t, err, errors.ErrUnsupported)
			require.ErrorIs(t, s.PublishTx(t.Context(), tx, s.topic, one), store.ErrNoTx)
			return s.PublishTx(ctx, tx, s.topic, one)
		}))
	}
	refused := s.trade(st, place)
	require.Eventually(t, func() bool { return invoices.Load() == 3 }, patience, glance)
	s.isOperated(o, refused)
	pageOf(t, s, "/console/outbox")
	o.run(0, "outbox", "status")
	require.Contains(t, o.run(0, "top", "--once"), "outbox  oldest")

	require.Contains(t, o.run(0, "dead", "show", refused), "oncebox dead redrive")
	require.Contains(t, pageOf(t, s, "/console/letter?id="+refused), "oncebox dead redrive")
	require.Contains(t, o.run(0, "dead", "redrive", refused, "--why", "refunds are allowed"), "1 redriven") // NATS would drop it now, so it is delayed
	s.isErased(o, st, place)
	stop()
	o.run(0, "jobs", "retire", "report", "--why", "unread")
	o.retires("paying")
	place(Order{"o5", 100, ""})
	require.Contains(t, o.run(0, "relay", "--why", "the service is down"), "1 published")
}

func TestService_OnDynamoDBRefusesWhatTheStoreLacks(t *testing.T) {
	t.Parallel()
	st, _, _ := onDynamoDB(t)
	s := oncebox.New(oncebox.On(st), oncebox.Config{})
	oncebox.Handle(s, "billing", "orders", func(context.Context, *dynamodb.Tx, Order) error { return nil })
	s.Configure(func(c *oncebox.Settings) {
		c.Batch, c.Defer.OnDead = 10, consumer.HoldKey
		c.Version = func(*message.Message) (string, int64, error) { return "", 0, nil }
	})
	require.Nil(t, oncebox.AddSaga(s, saga.Definition[Order]{Name: "shipping"}))
	oncebox.HandleCommand[any](s, "stock", "depot", func(context.Context, *dynamodb.Tx, Order) (int, error) { return 0, nil }, nil)
	err := s.Run(t.Context())
	for _, want := range []string{"Batch: the store has no", "Defer: the store has no", "Version: the store has no", `"shipping": the store has no sagas`, "HandleCommand: the store has no sagas", "Config.Migrate"} {
		require.ErrorContains(t, err, want)
	}
}

func TestService_OnDynamoDBProtectsAnEventProcessor(t *testing.T) {
	t.Parallel()
	st, _, _ := onDynamoDB(t)
	s := oncebox.New(oncebox.On(st), oncebox.Config{Migrate: true, NoRelay: true, NoSignals: true, Logger: slog.New(slog.DiscardHandler)})
	s.Configure(func(c *oncebox.Settings) { c.Horizon = time.Hour })
	protect, runs := s.Events(), 0
	start(t, s)
	handler := cqrs.NewEventHandler("billing", func(context.Context, *Order) error { runs++; return nil })
	for range 2 {
		require.NoError(t, protect(cqrs.EventProcessorOnHandleParams{Handler: handler, Event: &Order{ID: "o1"}, Message: message.NewMessage("1", nil)}))
	}
	require.Equal(t, 1, runs)
}

func TestCommand_OnDynamoDBPreparesAndExaminesTheTable(t *testing.T) {
	t.Parallel()
	st, o, client := onDynamoDB(t)
	require.Contains(t, o.with("AWS_REGION=").run(1, "stuck"), "AWS_REGION")
	require.Contains(t, o.run(3, "doctor"), "store-refused")
	o.run(3, "migrate", "status")
	o.run(0, "migrate", "up")
	o.run(0, "migrate", "status")
	o.run(0, "doctor")

	made, err := client.DescribeTable(t.Context(), &sdk.DescribeTableInput{TableName: aws.String(st.Table())})
	require.NoError(t, err)
	bare, o, _ := onDynamoDB(t)
	same := &sdk.CreateTableInput{TableName: aws.String(bare.Table()), BillingMode: types.BillingModePayPerRequest, KeySchema: made.Table.KeySchema}
	keys := slices.Clone(same.KeySchema)
	for _, one := range made.Table.GlobalSecondaryIndexes {
		keys = append(keys, one.KeySchema...)
		same.GlobalSecondaryIndexes = append(same.GlobalSecondaryIndexes, types.GlobalSecondaryIndex{IndexName: one.IndexName, KeySchema: one.KeySchema, Projection: one.Projection})
	}
	for _, key := range keys {
		same.AttributeDefinitions = append(same.AttributeDefinitions, types.AttributeDefinition{AttributeName: key.AttributeName, AttributeType: types.ScalarAttributeTypeS})
	}
	_, err = client.CreateTable(t.Context(), same)
	require.NoError(t, err)
	require.Contains(t, o.run(3, "doctor"), "ttl-off")
	o.run(0, "migrate", "up")
	o.run(0, "doctor")
}

func TestDoctor_OnDynamoDBSaysThatItMayNotReadTheTTL(t *testing.T) {
	t.Parallel()
	st, o, client := onDynamoDB(t)
	require.NoError(t, st.Prepare(t.Context()))
	service, err := url.Parse(*client.Options().BaseEndpoint)
	require.NoError(t, err)
	policy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".DescribeTimeToLive") {
			httputil.NewSingleHostReverseProxy(service).ServeHTTP(w, r)
			return
		}
		http.Error(w, `{"__type":"com.amazon.coral.service#AccessDeniedException","message":"not authorized"}`, http.StatusBadRequest)
	}))
	defer policy.Close()
	require.NotContains(t, o.run(0, "doctor"), "ttl-unexamined")
	require.Contains(t, o.with(dynamotest.Variable+"="+policy.URL).run(0, "doctor"), "ttl-unexamined")
}

func TestConsumertest_RunsAServiceOnDynamoDB(t *testing.T) {
	t.Parallel()
	st, _, _ := onDynamoDB(t)
	require.NoError(t, st.Prepare(t.Context()))
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		s := oncebox.New(oncebox.On(st), oncebox.Config{})
		oncebox.Handle(s, "billing", "orders", func(ctx context.Context, _ *dynamodb.Tx, one Order) error {
			if one.Cents < 0 {
				return dedup.Permanent(errors.New("it is negative"))
			}
			return oncebox.Publish(ctx, "invoices", one)
		})
		h := consumertest.Service(t, s, "billing", nil)
		return consumertest.Case{
			Harness: h, Effects: func() any { return len(h.Sent()) },
			Message: consumertest.Value(t, s, Order{"o1", 100, ""}),
			Changed: consumertest.Value(t, s, Order{"o1", 999, ""}),
			Poison:  consumertest.Value(t, s, Order{"o2", -1, ""}),
		}
	})
}
