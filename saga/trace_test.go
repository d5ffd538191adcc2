package saga_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/baggage"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

const (
	traceID     = "0af7651916cd43dd8448eb211c80319c"
	traceParent = "00-" + traceID + "-b7ad6b7169203331-01"
)

func inherited() message.Metadata {
	return message.Metadata{middleware.CorrelationIDMetadataKey: "c-1", "traceparent": traceParent, "tracestate": "vendor=1", "baggage": "tenant=acme"}
}

func requireInherited(t *testing.T, msg *message.Message, what string) {
	t.Helper()
	require.Contains(t, msg.Metadata.Get("traceparent"), traceID, what)
	for name, value := range inherited() {
		if name != "traceparent" {
			require.Equal(t, value, msg.Metadata.Get(name), what)
		}
	}
}

func TestTrace_FollowsAMessageThroughEveryKindOfStepAndBack(t *testing.T) {
	t.Parallel()
	b, spans := newBed(t), tracetest.NewSpanRecorder()
	tracer := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)).Tracer("test")
	services := b.services()
	payments, err := consumer.NewLeased(b.store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages(), Retention: 24 * time.Hour, Tracer: tracer}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	spanning := func(name string) func(context.Context, *order) error {
		return func(ctx context.Context, _ *order) error {
			_, span := tracer.Start(ctx, name+" for "+baggage.FromContext(ctx).Member("tenant").Value())
			span.End()
			return nil
		}
	}
	appending := func(topic string) func(context.Context, *order) error {
		return func(ctx context.Context, _ *order) error {
			return outbox.Append(ctx, b.store, outbox.Message{Topic: topic})
		}
	}
	sending := func(topic string) func(context.Context, *order) (outbox.Message, error) {
		return func(context.Context, *order) (outbox.Message, error) { return outbox.Message{Topic: topic}, nil }
	}
	receive := func(ctx context.Context, o *order, _ *message.Message) error { return appending("received")(ctx, o) }
	checkout := b.saga(saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "book", Do: saga.Local(appending("booked")), Compensate: saga.Local(appending("cancelled"))},
		{Name: "charge", Do: saga.Leased(payments, spanning("charge")), Compensate: saga.Leased(payments, spanning("refund"))},
		{Name: "stock", Do: saga.Command(sending("reserve"), receive), Compensate: saga.Command(sending("release"), nil)},
		{Name: "confirm", Do: saga.Local(func(context.Context, *order) error { return dedup.Permanent(errDown) })},
	}})
	services.serve("orders", b.consumer("orders", consumer.MessageUUID()), func(msg *message.Message) ([]*message.Message, error) {
		_, err := checkout.Start(msg.Context(), key("secret-key"), order{Charge: "secret-data"})
		return nil, err
	})
	placed := message.NewMessage("1", nil)
	placed.Metadata = inherited()
	require.NoError(t, services.deliver("orders", placed))

	for _, topic := range []string{"reserve", "release"} { // each by another runner
		stop := b.start(checkout)
		command := services.late(topic)
		stop()
		requireInherited(t, command, topic)
		answer := saga.Done(command, nil)
		requireInherited(t, answer, "answer to "+topic)
		for name := range inherited() { // as a service in another language may
			delete(answer.Metadata, name)
		}
		elsewhere, span := sdk.NewTracerProvider().Tracer("test").Start(t.Context(), "another trace")
		answer.SetContext(elsewhere)
		require.NoError(t, b.desk(checkout).Answer(answer))
		span.End()
	}
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.wait(checkout, "secret-key").Status)
	for _, topic := range []string{"booked", "received", "cancelled"} {
		requireInherited(t, services.late(topic), topic)
	}
	var names []string
	for _, span := range spans.Ended() {
		names = append(names, span.Name())
		require.Equal(t, traceID, span.SpanContext().TraceID().String(), span.Name())
		require.NotContains(t, fmt.Sprint(span.Name(), span.Attributes(), span.Events(), span.Status()), "secret")
	}
	require.Subset(t, names, []string{"process payments", "charge for acme", "refund for acme"})
}

func TestTrace_IsThatOfTheFirstStartAndOfNoOtherInstance(t *testing.T) {
	t.Parallel()
	b, tracer := newBed(t), sdk.NewTracerProvider().Tracer("test")
	checkout := b.saga(saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{{Name: "look", Do: saga.Local(func(ctx context.Context, o *order) error {
		o.Charge = trace.SpanContextFromContext(ctx).SpanID().String()
		return nil
	})}}})
	first, span := tracer.Start(t.Context(), "request")
	retry, _ := tracer.Start(t.Context(), "its retry")
	for _, ctx := range []context.Context{first, retry} {
		_, err := checkout.Start(ctx, key("traced"), order{})
		require.NoError(t, err)
	}
	b.start(checkout)
	require.Equal(t, span.SpanContext().SpanID().String(), b.wait(checkout, "traced").Data.Charge)
	require.Equal(t, trace.SpanID{}.String(), b.end(checkout, "untraced").Data.Charge)
}

func TestDone_InheritsNoHeaderThatMakesItInvalidOrHidesTheHandlersSpan(t *testing.T) {
	t.Parallel()
	command := message.NewMessage("1", nil)
	command.Metadata = message.Metadata{"correlation_id": "two\nlines", "baggage": strings.Repeat("x", store.MaxHeaderBytes)}
	require.Len(t, saga.Done(command, nil).Metadata, 1, "only its outcome")

	handling, _ := sdk.NewTracerProvider().Tracer("test").Start(t.Context(), "handle")
	command.Metadata = inherited()
	command.SetContext(handling)
	answer := saga.Refused(command, "sold out")
	require.Equal(t, "c-1", middleware.MessageCorrelationID(answer))
	require.Empty(t, answer.Metadata.Get("traceparent"), "the outbox names the span that appends it")
}
