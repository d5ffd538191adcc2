package sqs_test

import (
	"context"
	"testing"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

func TestLambda_RunsALetterThatIsRedrivenSoonAfterItWasAService(t *testing.T) {
	b, db := setup(t, fifo), pgtest.Migrated(t)
	instance := func() (*shop, lambda.Handler) {
		s := b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name)
		return s, lambda.NewHandler(sqs.Lambda(s.Service, sqs.LambdaConfig{}))
	}
	tend := func(f lambda.Handler) error {
		_, err := f.Invoke(t.Context(), []byte(`{"Records": []}`))
		return err
	}
	deliver := func(f lambda.Handler) {
		require.Equal(t, 1, b.length())
		b.until("a message has come", func() bool {
			batch, err := lambdatest.Mapping{Queue: b.queue}.Poll(t.Context(), f.Invoke)
			require.NoError(t, err)
			return len(batch) > 0 && batch[0].Attributes["MessageGroupId"] == "a"
		})
	}
	s, warm := instance()
	s.broken.Store(true)
	b.send("a", order(secret))
	deliver(warm)
	service := store.Retrier{Consumer: store.Consumer{Name: "billing", Retention: consumer.DefaultRetention}, Topic: b.queue.Name}
	deferring, _ := s.Store().(store.Deferring)
	_, err := deferring.TendDeferred(t.Context(), service, 0, 1)
	require.NoError(t, err)

	s.redrive(s.letter())
	b.wire.Inject(func(asked sqstest.Request) sqstest.Fault { return when(asked.Operation == sending, "AccessDenied") })
	require.ErrorContains(t, tend(warm), "publish redriven letters")
	b.wire.Inject(nil)
	require.NoError(t, tend(warm))
	deliver(warm)

	s.redrive(s.letter())
	mended, cold := instance()
	require.NoError(t, tend(cold))
	deliver(cold)
	require.Equal(t, []string{secret}, mended.booked(1))

	_, err = deferring.Defer(t.Context(), store.Deferred{ID: [16]byte{1}, Lane: [16]byte{1}, Consumer: service.Consumer, Topic: service.Topic}, 0)
	require.NoError(t, err)
	_, cold = instance()
	require.ErrorContains(t, tend(cold), "it has deferred messages")
	require.Zero(t, b.length(), "only what an operator has sent may lose its place")
}

func TestService_KeepsATypeThatOnlyTheQueuesFormerConsumerHandles(t *testing.T) {
	type OrderShipped OrderPlaced
	b, db := setup(t, standard), pgtest.Migrated(t)
	former := b.shopOn(db, sqs.Broker{})
	oncebox.Handle(former.Service, "shipping", b.queue.Name, func(context.Context, pgx.Tx, OrderShipped) error { return nil })
	_, err := lambda.NewHandler(sqs.Lambda(former.Service, sqs.LambdaConfig{})).Invoke(t.Context(), []byte(`{"Records": []}`))
	require.NoError(t, err)

	accepted := refusal.Names(b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name).start())
	s := b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name)
	s.Configure(func(c *oncebox.Settings) { c.Accept = accepted })
	require.NoError(t, s.start())
	b.produce(brokers.Message{Payload: []byte(order("o1")), Headers: map[string]string{"name": "OrderShipped"}})
	b.untilEmpty()
	require.Contains(t, s.letter().Reason, "has no handler", "the queue has no copy for the other consumer")
}
