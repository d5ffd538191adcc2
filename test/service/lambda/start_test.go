package lambda_test

import (
	"context"
	"log/slog"
	"net/http"
	"testing"

	"github.com/aws/aws-lambda-go/events"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func TestLambda_RefusesWhatWouldRunBetweenCalls(t *testing.T) {
	t.Parallel()
	b := setup(t, onPostgres, standard)
	service := func(config oncebox.Config) *oncebox.Service[pgx.Tx] {
		config.Logger = slog.New(slog.DiscardHandler)
		s := oncebox.New(oncebox.Pool(b.db.Pool, postgres.Config{Schema: b.Name}), config)
		oncebox.Handle(s, "billing", b.Orders, func(context.Context, pgx.Tx, Order) error { return nil })
		return s
	}
	refuses := func(s *oncebox.Service[pgx.Tx], mistakes ...string) {
		handle := sqs.Lambda(s, sqs.LambdaConfig{})
		for _, mistake := range mistakes {
			_, err := handle(t.Context(), events.SQSEvent{Records: []events.SQSMessage{}})
			require.ErrorContains(t, err, mistake)
		}
		require.Error(t, s.Run(t.Context()))
	}
	s := service(oncebox.Config{Broker: sqlqueue.Broker{}, Listen: "localhost:0"})
	s.Go(func(context.Context) error { return nil })
	s.Serve("localhost:0", http.NotFoundHandler())
	s.Events()
	refuses(s, "needs an sqs.Broker", "Listen: nothing runs", "Job or Go: nothing runs", "Serve: nothing runs", "cqrs: nothing runs")

	s = service(oncebox.Config{Broker: &sqs.Broker{Client: b.orders.Client}})
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead = consumer.HoldKey })
	refuses(s, "Defer: a function leaves failed messages with the broker")
	refuses(service(oncebox.Config{Broker: sqs.Broker{}}), "Client: missing")
	refuses(service(oncebox.Config{}), "needs an sqs.Broker")
}

func TestLambda_RefusesEventsThatASuccessWouldDrop(t *testing.T) {
	t.Parallel()
	b := setup(t, onRedis, standard)
	f := b.warm()
	for event, mistake := range map[string]string{
		`{"detail-type": "Scheduled Event"}`:                   scheduled,
		`{"Records": [{"EventSource": "aws:sns", "Sns": {}}]}`: "not from one queue of SQS",
		string(eventOf(b.invoices.ARN, "a")):                   "no consumer of the service reads the queue",
	} {
		_, err := f.invoke(t.Context(), []byte(event))
		require.ErrorContains(t, err, mistake)
	}
	require.Empty(t, f.ran())
}

func TestLambda_StartsAgainAfterAFailedStart(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, func(t *testing.T, b *bed) {
		f := b.cold(oncebox.Config{})
		f.sqs.Inject(func(sqstest.Request) sqstest.Fault { return "AccessDenied" })
		_, err := f.invoke(t.Context(), eventOf(b.orders.ARN, "a"))
		require.ErrorContains(t, err, "the service can't start")
		require.ErrorContains(t, err, "AccessDenied")
		f.sqs.Inject(nil)
		b.send("a")
		require.Empty(t, b.call(f.invoke))
		require.Equal(t, []string{"a"}, f.ran())
		b.hasPublished("a")
	})
}
