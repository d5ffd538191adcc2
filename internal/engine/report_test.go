package engine_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// reported returns the settings that the store knows of the only process.
func (b *bed) reported() store.Settings {
	all, err := b.store.Reports(b.t.Context(), 2)
	require.NoError(b.t, err)
	require.Len(b.t, all, 1)
	return all[0].Settings
}

func (b *bed) lastEvent() engine.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.events[len(b.events)-1]
}

func TestReport_HasTheSettingsThatTheDoctorJudges(t *testing.T) {
	onEach(t, single|leased|direct|leasedCall, func(b *bed) {
		b.config.NoHeartbeat, b.config.Concurrency = true, 4
		b.send(message{id: "a"})
		want := store.Settings{
			Path: "transactional", Front: "calls", Topics: topic, Retention: retention, HandlerTimeout: handlerTimeout, Concurrency: 4, Fingerprint: true,
		}
		if b.way&calling == 0 {
			want.Front, want.Broker = "messages", "kafka"
		}
		if b.way&leasing != 0 {
			want.Path, want.Lease, want.NoHeartbeat, want.Recovery, want.Answers = "leased", lease, true, string(dedup.SafeToRepeat), b.config.Answers.Policy
		}
		require.Equal(b.t, want, b.reported())
	})
}

func TestReport_SaysAtOnceThatTheBrakeIsOnOrOff(t *testing.T) {
	for _, deferring := range []bool{true, false} {
		simulated(t, single, func(b *bed) {
			brake := new(feedback.Brake)
			b.describe = func(in *engine.Input) { in.Message.Arrival.Brake = brake }
			if deferring {
				defers(b)
			}
			requireReported := func(on bool) {
				if !deferring { // the report comes with the next delivery, which is a duplicate
					require.NoError(b.t, b.try(message{id: "first"}))
				}
				time.Sleep(5 * time.Second)
				require.Equal(b.t, on, b.reported().Braking)
			}
			b.send(message{id: "first"})
			for i := 0; !brake.On(); i++ {
				_ = b.try(message{id: strconv.Itoa(i), lane: strconv.Itoa(i), fails: always, err: dedup.RetryAfter(errFlaky, time.Hour)})
			}
			requireReported(true)
			require.NoError(b.t, b.try(message{id: "works"}))
			requireReported(false)
		})
	}
}

func TestSpan_NamesTheTopicAndTheBroker(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		kept := tracetest.NewSpanRecorder()
		b.config.Tracer = trace.NewTracerProvider(trace.WithSpanProcessor(kept)).Tracer("test")
		b.send(message{id: "a"})
		require.Subset(b.t, kept.Started()[0].Attributes(), []attribute.KeyValue{
			attribute.String("messaging.destination.name", topic), attribute.String("messaging.system", "kafka"),
		})
	})
}

func TestEvent_BlamesTheWindowOnlyWhileAttemptsAreLeft(t *testing.T) {
	isOver := func(e engine.Event) bool { return e.Fault == engine.FaultWindowOver }
	simulated(t, leased, func(b *bed) {
		b.send(message{id: "a", dies: always, ends: unknown})
		require.False(b.t, slices.ContainsFunc(b.events, isOver))

		require.Error(b.t, b.try(message{id: "b", doubts: 1, ends: unknown}))
		b.wait(window)
		b.send(message{id: "b", ends: unknown})
		require.True(b.t, isOver(b.lastEvent()))
		b.judge()
	})
}

func TestEvent_OfAReconcilerThatPanicsIsAFailureAndItsLeaseIsFree(t *testing.T) {
	simulated(t, leased, func(b *bed) {
		panics := true
		b.config.Recovery = engine.Recovery{Path: dedup.Reconcile, Ask: func(ctx context.Context, pending engine.Pending) (engine.Finding, error) {
			if panics {
				panic(errPanics)
			}
			return b.reconcile(ctx, pending)
		}}
		require.Error(b.t, b.try(message{id: "a", doubts: 1}))
		_ = b.try(message{id: "a"})
		require.Equal(b.t, engine.EventFailed, b.lastEvent().Kind)
		panics = false
		began := time.Now()
		require.NoError(b.t, b.try(message{id: "a"}))
		require.Zero(b.t, time.Since(began))
		b.judge()
	})
}

func TestLetter_NamesTheLaneToWhichARedriveReturnsIt(t *testing.T) {
	for hasLane, with := range map[bool]option{true: defers, false: enforces} {
		onEach(t, single|leased, func(b *bed) {
			b.send(message{id: "a", lane: "k", fails: 1, err: errDeclined, ends: dedup.ClassPermanent})
			require.Equal(b.t, hasLane, b.letters()[0].Metadata[headers.Lane] != "")
		}, with)
	}
}

// The sweeper keeps the claims of a consumer that seems to stand still.
func TestReport_IsSentForAnUnwantedMessageToo(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.send(message{id: "a", unread: engine.ErrUnwanted, ends: skipped})
		require.Equal(b.t, "messages", b.reported().Front)
	})
}
