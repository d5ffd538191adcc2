package tiers_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// What a user must be told when writes can't commit with a record.
const (
	cause  = "has no transactions (store.NoTransactions)"
	wayOut = "use a store with transactions"
)

// views are the ways in which a consumer may get a store without transactions.
var views = map[string]func(st *small) consumer.LeasedStore{
	"Bare":    func(st *small) consumer.LeasedStore { return st },
	"Wrapped": func(st *small) consumer.LeasedStore { return struct{ consumer.LeasedStore }{st} },
}

func noWrite(context.Context) error { return nil }

// repeating returns a consumer whose recovery path would repeat an effect, and its log.
func repeating(t *testing.T, st consumer.LeasedStore, mode dedup.Mode) (*consumer.Leased, *bytes.Buffer) {
	t.Helper()
	var log bytes.Buffer
	leased, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{
			Name: "payments", Key: consumer.MessageUUID(), Mode: mode, NackDelay: -1, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		},
		Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	return leased, &log
}

// publishing returns a message as a router gives it to a handler that was added with a topic to publish to. The handler has no name,
// since a consumer keeps its refusals from the code around a named one.
func publishing(t *testing.T, id string) *message.Message {
	t.Helper()
	broker := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, watermill.NopLogger{})
	require.NoError(t, broker.Publish("orders", message.NewMessage(id, nil)))
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	var given context.Context
	running, stop := context.WithCancel(t.Context())
	defer stop()
	router.AddHandler("", "orders", broker, "paid", nil, func(msg *message.Message) ([]*message.Message, error) {
		given = context.WithoutCancel(msg.Context())
		stop()
		return nil, nil
	})
	require.NoError(t, router.Run(running))
	return message.NewMessageWithContext(given, id, nil)
}

func TestSettle_WithoutTransactionsParksTheIntentAfterOneEffect(t *testing.T) {
	t.Parallel()
	for name, view := range views {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st, effects := newSmall(), 0
			leased, log := repeating(t, view(st), dedup.Enforce)
			pay := leased.Middleware(func(msg *message.Message) ([]*message.Message, error) {
				effects++
				return nil, consumer.Settle(msg.Context(), noWrite)
			})
			for range 2 {
				_, err := pay(message.NewMessage("1", nil))
				require.NoError(t, err)
			}
			require.Equal(t, 1, effects)
			require.Len(t, st.letters, 1)
			for _, letter := range st.letters {
				require.Equal(t, dedup.ClassIndeterminate, letter.Class)
			}
			require.Contains(t, log.String(), cause)
			require.Contains(t, log.String(), wayOut)

			_, err := leased.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "2"}}, func(ctx context.Context) (store.Answer, error) {
				refused := consumer.Settle(ctx, noWrite)
				require.ErrorIs(t, refused, errors.ErrUnsupported, "by now it is known, also behind a wrapper")
				require.ErrorContains(t, refused, cause)
				require.ErrorContains(t, refused, wayOut)
				return store.Answer{}, dedup.NoEffect(refused)
			})
			require.Error(t, err)
			require.NotErrorIs(t, err, consumer.ErrUnresolved, "a run without an effect is not parked")
		})
	}
}

func TestSettle_AnUnsupportedWriteSaysNothingOfTheStore(t *testing.T) {
	t.Parallel()
	leased, log := repeating(t, memory.New(), dedup.Enforce)
	results := []error{errors.ErrUnsupported, nil}
	for _, result := range results {
		_, err := leased.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			return nil, consumer.Settle(msg.Context(), func(context.Context) error { return result })
		})(message.NewMessage("1", nil))
		require.ErrorIs(t, err, result)
	}
	require.Empty(t, log.String())
}

func TestLeased_WithoutTransactionsRefusesAHandlerThatPublishes(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]int{"Bare": 0, "Wrapped": 1} { // a wrapped store is known only by its first refusal
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st, effects := newSmall(), 0
			leased, log := repeating(t, views[name](st), dedup.Enforce)
			pay := leased.Middleware(func(*message.Message) ([]*message.Message, error) {
				effects++
				return []*message.Message{message.NewMessage("paid", nil)}, nil
			})
			_, _ = pay(publishing(t, "1"))
			_, err := pay(publishing(t, "2"))
			require.ErrorIs(t, err, errors.ErrUnsupported)
			require.ErrorContains(t, err, "AddConsumerHandler")
			require.Equal(t, before, effects)
			require.Len(t, st.letters, before)
			require.Contains(t, log.String(), "AddConsumerHandler")
		})
	}
}

func TestLeased_WithoutAnAppenderParksTheIntentAfterOneEffect(t *testing.T) {
	t.Parallel()
	st, effects := memory.New(), 0
	leased, _ := repeating(t, struct{ consumer.LeasedStore }{st}, dedup.Enforce)
	_, err := leased.Middleware(func(*message.Message) ([]*message.Message, error) {
		effects++
		return []*message.Message{message.NewMessage("paid", nil)}, nil
	})(publishing(t, "1"))
	require.NoError(t, err)
	require.Equal(t, 1, effects)
	letters, err := st.Letters(t.Context(), "payments", 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Equal(t, dedup.ClassIndeterminate, letters[0].Class)
	require.Contains(t, letters[0].Reason, "handler returned messages, and the store has no outbox for them")
}

func TestLeased_StopsObservingWhenAWrappedStoreHasNoTransactions(t *testing.T) {
	t.Parallel()
	leased, _ := repeating(t, views["Wrapped"](newSmall()), dedup.Observe)
	effects := 0
	pay := leased.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		effects++
		return nil, consumer.Settle(msg.Context(), noWrite)
	})
	for range 2 {
		_, err := pay(message.NewMessage("1", nil))
		require.ErrorContains(t, err, "use dedup.Enforce")
	}
	require.Equal(t, 1, effects)
}

func TestGuard_WithoutTransactionsLogsWhySettleFailsAndRunsOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		view     string
		refusal  int // the handler's answer if Settle fails
		statuses []int
	}{
		"the handler fails":       {"Bare", http.StatusInternalServerError, []int{500, 409}},
		"the handler goes on":     {"Bare", http.StatusCreated, []int{201, 201}},
		"a wrapper hides the gap": {"Wrapped", 0, []int{409, 409}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log bytes.Buffer
			guard, err := httpguard.New(views[row.view](newSmall()), httpguard.Config{
				Name: "charges", Recovery: consumer.SafeToRepeat(time.Hour), Scope: httpguard.Everyone, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			require.NoError(t, err)
			effects := 0
			charge := guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				effects++
				if consumer.Settle(r.Context(), noWrite) != nil {
					w.WriteHeader(row.refusal)
					return
				}
				w.WriteHeader(http.StatusCreated)
			}))
			for _, status := range row.statuses {
				r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/charges", nil), httptest.NewRecorder()
				r.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
				charge.ServeHTTP(w, r)
				require.Equal(t, status, w.Code)
			}
			require.Equal(t, 1, effects)
			require.Contains(t, log.String(), cause)
			require.Contains(t, log.String(), wayOut)
		})
	}
}

func TestJob_WithoutTransactionsIsRefusedBySettleAndRunsOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		full := memory.New()
		var refusals []error
		job, err := jobs.New(struct {
			store.Base
			store.NoTransactions
			store.Records
			store.ProviderCalls
			store.Watched
			store.RecordLister
		}{Base: full, Records: full, ProviderCalls: full, Watched: full, RecordLister: full}, jobs.Config{
			Name: "nightly", Cron: "@hourly", Recovery: dedup.SafeToRepeat, Logger: quiet,
			Do: func(ctx context.Context, at time.Time) error {
				if at.Hour() != 1 {
					return nil
				}
				refusals = append(refusals, consumer.Settle(ctx, noWrite))
				return refusals[len(refusals)-1]
			},
		})
		require.NoError(t, err)
		ctx, stop := context.WithTimeout(t.Context(), 90*time.Minute)
		defer stop()
		require.NoError(t, job.Run(ctx))
		require.Len(t, refusals, 1)
		require.ErrorContains(t, refusals[0], cause)
	})
}
