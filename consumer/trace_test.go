package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	api "go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// tracing makes spans and keeps them.
func tracing(t *testing.T) (api.Tracer, *tracetest.SpanRecorder) {
	t.Helper()
	kept := tracetest.NewSpanRecorder()
	provider := trace.NewTracerProvider(trace.WithSpanProcessor(kept))
	return provider.Tracer("test"), kept
}

// spans are those that have ended, each by its way from the root: "produce > process billing > claim".
func spans(t *testing.T, kept *tracetest.SpanRecorder) map[string]trace.ReadOnlySpan {
	t.Helper()
	all := kept.Ended()
	require.Len(t, all, len(kept.Started()), "all have ended")
	byID := make(map[api.SpanID]trace.ReadOnlySpan)
	for _, one := range all {
		require.Equal(t, all[0].SpanContext().TraceID(), one.SpanContext().TraceID(), "there is one trace")
		byID[one.SpanContext().SpanID()] = one
	}
	byWay := make(map[string]trace.ReadOnlySpan)
	for _, one := range all {
		way := one.Name()
		for above := byID[one.Parent().SpanID()]; above != nil; above = byID[above.Parent().SpanID()] {
			way = above.Name() + " > " + way
		}
		require.NotContains(t, byWay, way)
		byWay[way] = one
	}
	return byWay
}

// ways are the spans as one can read them.
func ways(t *testing.T, kept *tracetest.SpanRecorder) []string {
	t.Helper()
	return slices.Sorted(maps.Keys(spans(t, kept)))
}

func attributesOf(one trace.ReadOnlySpan) map[string]string {
	found := make(map[string]string)
	for _, attribute := range one.Attributes() {
		found[string(attribute.Key)] = attribute.Value.Emit() //nolint:staticcheck // the oldest version that we support has no String
	}
	return found
}

// handedOn is a sink that gives what it publishes to a consumer, as a broker does.
type handedOn func(*message.Message)

func (h handedOn) Publish(_ context.Context, page outbox.Page) []error {
	for _, one := range page.Messages {
		msg := message.NewMessage(one.ID, one.Payload)
		msg.Metadata = one.Headers
		h(msg)
	}
	return make([]error, len(page.Messages))
}

func TestTrace_IsOneFromTheProducerToTheNextConsumer(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setup(t, func(config *consumer.Config) { config.Tracer = tracer })
	shipping, err := consumer.New(b.memory, consumer.Config{Name: "shipping", Key: consumer.MessageUUID(), Tracer: tracer})
	require.NoError(t, err)

	msg := order("1")
	ctx, producer := tracer.Start(t.Context(), "produce")
	propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(msg.Metadata))
	producer.End()
	b.acked(msg, func(msg *message.Message) ([]*message.Message, error) {
		return nil, outbox.Append(msg.Context(), b.memory, outbox.Message{Topic: "invoices", Payload: []byte("1")})
	})

	received := make(chan error, 1)
	relay, err := outbox.NewRelay(b.memory, handedOn(func(msg *message.Message) {
		_, err := shipping.Middleware(bill)(msg)
		received <- err
	}), outbox.RelayConfig{Tracer: tracer})
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- relay.Run(running) }()
	require.NoError(t, <-received)
	stop()
	require.NoError(t, <-done)

	require.Equal(t, []string{
		"produce",
		"produce > process billing",
		"produce > process billing > claim",
		"produce > process billing > commit",
		"produce > process billing > handle",
		"produce > process billing > handle > append invoices",
		"produce > process billing > handle > append invoices > process shipping",
		"produce > process billing > handle > append invoices > process shipping > claim",
		"produce > process billing > handle > append invoices > process shipping > commit",
		"produce > process billing > handle > append invoices > process shipping > handle",
		"produce > process billing > handle > append invoices > publish invoices",
	}, ways(t, kept))
}

func TestTrace_SaysWhatBecameOfADeliveryAndNothingOfTheMessage(t *testing.T) {
	t.Parallel()
	const secret = "4929-1234"
	for name, one := range map[string]struct {
		failure                 error
		outcome, class, verdict string
	}{
		"taken":     {nil, "claimed", "", "proceed"},
		"failed":    {errors.New("card " + secret), "failed", "transient", "proceed"},
		"permanent": {dedup.Permanent(errors.New("card " + secret)), "dead", "permanent", "proceed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tracer, kept := tracing(t)
			b := setup(t, func(config *consumer.Config) { config.Tracer = tracer })
			_ = b.handle(order(secret), failing(one.failure))
			all := spans(t, kept)
			about := attributesOf(all["process billing"])
			require.Equal(t, one.outcome, about["oncebox.outcome"])
			require.Equal(t, one.class, about["error.type"])
			require.Equal(t, one.verdict, about["oncebox.verdict"])
			require.Equal(t, b.events[0].ClaimID.String(), about["oncebox.claim"])
			require.Equal(t, one.failure != nil, all["process billing"].Status().Code == codes.Error)
			require.Equal(t, one.failure != nil, all["process billing > handle"].Status().Code == codes.Error)
			require.NotContains(t, fmt.Sprintf("%+v", tracetest.SpanStubsFromReadOnlySpans(kept.Ended())), secret)
		})
	}
}

func TestTrace_AProgramsOwnSpanComesBeforeThatOfTheMessage(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setup(t, func(config *consumer.Config) { config.Tracer = tracer })
	msg := order("1")
	msg.Metadata.Set("traceparent", "00-"+strings.Repeat("1", 32)+"-"+strings.Repeat("2", 16)+"-01")
	ctx, receive := tracer.Start(t.Context(), "receive")
	msg.SetContext(ctx)
	b.acked(msg, bill)
	receive.End()
	require.Contains(t, ways(t, kept), "receive > process billing > handle")
}

func TestTrace_AHandlerThatPanicsLeavesNoSpanOpen(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setup(t, func(config *consumer.Config) { config.Tracer = tracer })
	require.Panics(t, func() {
		_ = b.handle(order("1"), func(*message.Message) ([]*message.Message, error) { panic("handler") })
	})
	all := spans(t, kept)
	require.Equal(t, codes.Error, all["process billing > handle"].Status().Code)
	require.Equal(t, "failed", attributesOf(all["process billing"])["oncebox.outcome"])
}

func TestTrace_CoversALeasedRunToItsSettlement(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		config.Tracer = tracer
		config.Recovery = consumer.SafeToRepeat(24 * time.Hour)
	})
	b.die("1")
	b.acked("1", func(msg *message.Message) ([]*message.Message, error) {
		return nil, consumer.Settle(msg.Context(), func(ctx context.Context) error {
			return outbox.Append(ctx, b.store, outbox.Message{Topic: "receipts"})
		})
	})
	require.Equal(t, []string{
		"process billing",
		"process billing > claim",
		"process billing > commit",
		"process billing > commit > append receipts",
		"process billing > handle",
	}, ways(t, kept))
	require.Equal(t, "reclaimed", spans(t, kept)["process billing"].Events()[0].Name)
}

func TestTrace_CoversACallWithoutAMessage(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Tracer = tracer })
	ctx, request := tracer.Start(t.Context(), "POST /payments")
	_, err := b.Do(ctx, consumer.Request{Key: dedup.Key{Scope: "u", ID: "k"}},
		func(context.Context) (store.Answer, error) { return store.Answer{}, nil })
	require.NoError(t, err)
	request.End()
	require.Contains(t, ways(t, kept), "POST /payments > process billing > handle")
}

func TestTrace_IsInTheContextOfEvents(t *testing.T) {
	t.Parallel()
	tracer, kept := tracing(t)
	var told api.SpanContext
	b := setup(t, func(config *consumer.Config) {
		config.Tracer = tracer
		config.OnEvent = func(ctx context.Context, _ consumer.Event) { told = api.SpanContextFromContext(ctx) }
	})
	b.acked(order("1"), bill)
	require.Equal(t, spans(t, kept)["process billing"].SpanContext(), told, "metrics can name an example")
}
