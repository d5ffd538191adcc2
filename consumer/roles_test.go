package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// leasedOnly is a store of the leased tier alone.
type leasedOnly struct {
	store.Base
	store.NoTransactions
	store.Records
	store.ProviderCalls
}

func leasedTierOf(st *memory.Store) leasedOnly {
	return leasedOnly{Base: st, Records: st, ProviderCalls: st}
}

// logging returns a configuration, and what its consumer logs.
func logging() (consumer.Config, *bytes.Buffer) {
	var log bytes.Buffer
	return consumer.Config{
		Name: "billing", Key: consumer.Metadata("order_id"), MaxAttempts: 1, NackDelay: -1, StoreRetries: -1,
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	}, &log
}

func TestNew_LogsNothingOfAFullStore(t *testing.T) {
	t.Parallel()
	s := openShop(t)
	db := stdlib.OpenDBFromPool(s.Pool)
	t.Cleanup(func() { _ = db.Close() })
	onSQL, err := postgres.NewSQL(db, postgres.Config{Schema: s.Schema})
	require.NoError(t, err)
	for _, st := range []consumer.LeasedStore{memory.New(), s.store(), onSQL, struct{ *postgres.Store }{s.store()}} {
		for _, policy := range []dedup.ExpiredPolicy{dedup.RejectExpired, dedup.NewGeneration} {
			config, log := logging()
			config.Expired, config.Concurrency = policy, 1
			_, err := consumer.New(st, config)
			require.NoError(t, err)
			_, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
			require.NoError(t, err)
			require.Empty(t, log.String(), "%T", st)
		}
	}
}

func TestNew_WarnsOnceOfTheRolesThatAWrapperHides(t *testing.T) {
	t.Parallel()
	st := memory.New()
	type swept struct {
		store.Inbox
		store.Forgetting
		store.Appender
	}
	type watched struct {
		swept
		store.Watched
	}
	for name, row := range map[string]struct {
		store   store.Inbox
		change  func(*consumer.Config)
		missing string
		risk    string
	}{
		"all": {
			struct{ store.Inbox }{st}, func(*consumer.Config) {},
			`"store.Forgetting, store.Watched, store.Appender"`, "a message whose claim was swept runs again",
		},
		"the reports": {swept{st, st, st}, func(*consumer.Config) {}, "store.Watched", "takes the consumer for down"},
		"only the outbox": {
			struct {
				store.Inbox
				store.Forgetting
				store.Watched
			}{st, st, st}, func(*consumer.Config) {}, "store.Appender", "a handler that returns messages fails",
		},
		"only the limits": {
			watched{swept{st, st, st}, st}, func(config *consumer.Config) { config.Concurrency = 4 },
			"store.Limited", "not checked against the store's limits",
		},
		"the limits": {
			swept{st, st, st}, func(config *consumer.Config) { config.Concurrency = 4 },
			`"store.Watched, store.Limited"`, "not checked against the store's limits",
		},
		"distrust": {
			watched{swept{st, st, st}, st}, func(config *consumer.Config) { config.Expired = dedup.NewGeneration },
			"store.Distrusting", "an operator has distrusted its claim",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config, log := logging()
			row.change(&config)
			billing, err := consumer.New(row.store, config)
			require.NoError(t, err)
			_, err = billing.Middleware(bill)(order(name))
			require.NoError(t, err)
			require.Contains(t, st.Keys(), name)
			require.Equal(t, 1, strings.Count(log.String(), "\n"), log)
			for _, text := range []string{"level=WARN", "consumer=billing", "missing=" + row.missing + " ", row.risk, "A wrapper must pass them on"} {
				require.Contains(t, log.String(), text)
			}
		})
	}
}

func TestNewLeased_WarnsOfTheRolesThatAWrapperHides(t *testing.T) {
	t.Parallel()
	config, log := logging()
	paying, err := consumer.NewLeased(struct{ consumer.LeasedStore }{memory.New()}, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	require.NoError(t, err)
	require.Contains(t, log.String(), `missing="store.Forgetting, store.Watched, store.Appender"`)
	_, err = consumer.NewReconciliation(paying, consumer.ReconciliationConfig{})
	require.ErrorContains(t, err, "it lacks store.Resolver")
}

// withoutAppender has every role that carries a promise to a leased consumer, except store.Appender.
type withoutAppender struct {
	consumer.LeasedStore
	store.Forgetting
	store.Watched
}

func TestNewLeased_MissesTheAppenderOnlyWhereMessagesCouldBeSent(t *testing.T) {
	t.Parallel()
	st := memory.New()
	logOf := func(st consumer.LeasedStore, key consumer.Keyer) string {
		config, log := logging()
		config.Key = key
		_, err := consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
		require.NoError(t, err)
		return log.String()
	}
	require.Contains(t, logOf(withoutAppender{st, st, st}, consumer.MessageUUID()), "missing=store.Appender ")
	require.Empty(t, logOf(withoutAppender{st, st, st}, consumer.NoMessages()))
	require.NotContains(t, logOf(leasedTierOf(st), consumer.MessageUUID()), "store.Appender", "it has no transaction to append in")
}

func TestNew_TrustsOnlyAWrapperThatIsMarkedAsOnceboxsOwn(t *testing.T) {
	t.Parallel()
	st := memory.New()
	config, log := logging()
	_, err := consumer.New(&struct {
		store.Inbox
		roles.Carrier
	}{st, roles.Carry(roles.Of(st).Narrow(struct{ store.Inbox }{st}))}, config)
	require.NoError(t, err)
	require.Empty(t, log.String())
}

// sweptUntil is a store that expires claims by itself, and so has no Sweep.
type sweptUntil time.Time

func (s sweptUntil) Forgotten(context.Context, store.Consumer) (time.Time, error) {
	return time.Time(s), nil
}

func TestMiddleware_NeedsOnlyForgettingToRefuseASweptMessage(t *testing.T) {
	t.Parallel()
	st, cutoff := memory.New(), time.Now().Add(-8*24*time.Hour)
	config, _ := logging()
	billing, err := consumer.New(struct {
		store.Inbox
		sweptUntil
	}{st, sweptUntil(cutoff)}, config)
	require.NoError(t, err)
	msg := order("1")
	consumer.WithStamp(msg, cutoff.Add(-time.Hour), "kafka")
	_, err = billing.Middleware(bill)(msg)
	require.NoError(t, err)
	require.Empty(t, st.Keys())
	letters, err := st.Letters(t.Context(), "billing", 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Equal(t, dedup.ClassExpired, letters[0].Class)
}

func TestNew_RefusesAStoreWithoutTransactions(t *testing.T) {
	t.Parallel()
	st := leasedTierOf(memory.New())
	config, _ := logging()
	_, err := consumer.New(st, config)
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, "store.NoTransactions")
	require.ErrorContains(t, err, "use NewLeased")

	config.Mode = dedup.Observe
	_, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, "use dedup.Enforce")
}

// unforgiving can count failures although it can't begin, and calls each permanent.
type unforgiving struct{ store.Inbox }

func (unforgiving) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	return store.NoTransactions{}.Begin(ctx, claim)
}

func (unforgiving) Classify(error) dedup.Class { return dedup.ClassPermanent }

func TestMiddleware_KeepsMessagesWhereAWrapperHidesThatThereAreNoTransactions(t *testing.T) {
	t.Parallel()
	st := memory.New()
	for _, wrapped := range []store.Inbox{struct{ store.Inbox }{leasedTierOf(st)}, unforgiving{st}} {
		config, log := logging()
		var outcomes []consumer.EventKind
		config.OnEvent = func(_ context.Context, event consumer.Event) { outcomes = append(outcomes, event.Kind) }
		billing, err := consumer.New(wrapped, config)
		require.NoError(t, err)
		log.Reset()
		for range 2 {
			_, err = billing.Middleware(bill)(order("1"))
			require.ErrorIs(t, err, errors.ErrUnsupported)
		}
		require.Equal(t, []consumer.EventKind{consumer.EventUnavailable, consumer.EventUnavailable}, outcomes)
		require.Equal(t, 1, strings.Count(log.String(), "\n"), log)
		require.Contains(t, log.String(), "store has no transactions (store.NoTransactions)")
		letters, err := st.Letters(t.Context(), "billing", 10)
		require.NoError(t, err)
		require.Empty(t, letters)
	}
}

func TestLeased_ObservingSaysWhereAWrapperHidesThatThereAreNoTransactions(t *testing.T) {
	t.Parallel()
	config, log := logging()
	config.Mode = dedup.Observe
	paying, err := consumer.NewLeased(struct{ consumer.LeasedStore }{leasedTierOf(memory.New())},
		consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	require.NoError(t, err)
	_, err = paying.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, consumer.Settle(msg.Context(), func(context.Context) error { return nil })
	})(order("1"))
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.Contains(t, log.String(), "store has no transactions (store.NoTransactions)")
}

func TestLeased_RunsOnTheLeasedTierAlone(t *testing.T) {
	t.Parallel()
	st, runs := memory.New(), 0
	config, _ := logging()
	paying, err := consumer.NewLeased(leasedTierOf(st), consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	require.NoError(t, err)
	pay := paying.Middleware(func(*message.Message) ([]*message.Message, error) {
		runs++
		return nil, nil
	})
	for _, msg := range []*message.Message{order("1"), order("1"), message.NewMessage("no key", nil)} {
		_, err = pay(msg)
		require.NoError(t, err)
	}
	require.Equal(t, 1, runs)
	letters, err := st.Letters(t.Context(), "billing", 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)

	guard, err := httpguard.New(leasedTierOf(st), httpguard.Config{
		Name: "checkout", Recovery: consumer.Manual(), Scope: func(*http.Request) (string, error) { return "ada", nil },
	})
	require.NoError(t, err)
	checkout := guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runs++
		w.WriteHeader(http.StatusCreated)
	}))
	for range 2 {
		request, answer := httptest.NewRequest(http.MethodPost, "/orders", nil), httptest.NewRecorder()
		request.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
		checkout.ServeHTTP(answer, request)
		require.Equal(t, http.StatusCreated, answer.Code)
	}
	require.Equal(t, 2, runs)
}

// wrappingBatches hands out its batches as change returns them.
type wrappingBatches struct {
	*memory.Store
	change func(store.Batch) store.Batch
}

func (w wrappingBatches) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	batch, held, err := w.Store.BeginBatch(ctx, claims)
	return w.change(batch), held, err
}

// tidyBatch has the role store.Leftovers.
type tidyBatch struct{ store.Batch }

func (tidyBatch) Leftover(context.Context) (string, error) { return "", nil }

func TestBatch_WarnsOnceOfAWrapperThatHidesLeftovers(t *testing.T) {
	t.Parallel()
	type plain struct{ store.Batch }
	for name, row := range map[string]struct {
		change   func(store.Batch) store.Batch
		warnings int
	}{
		"the store lacks the role": {func(b store.Batch) store.Batch { return plain{b} }, 0},
		"it is passed on":          {func(b store.Batch) store.Batch { return tidyBatch{tidyBatch{b}} }, 0},
		"it is hidden":             {func(b store.Batch) store.Batch { return plain{tidyBatch{b}} }, 1},
		"it is hidden twice":       {func(b store.Batch) store.Batch { return &plain{plain{tidyBatch{b}}} }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st := memory.New()
			config, log := logging()
			billing, err := consumer.New(wrappingBatches{st, row.change}, config)
			require.NoError(t, err)
			for _, ids := range [][2]string{{"1", "2"}, {"3", "4"}} {
				_, err = billing.Middleware(bill)(consumer.NewBatch(t.Context(), nil, []*message.Message{order(ids[0]), order(ids[1])}))
				require.NoError(t, err)
			}
			require.Len(t, st.Keys(), 4-2*row.warnings, "behind such a wrapper, a batch ends after its first message")
			require.Equal(t, row.warnings, strings.Count(log.String(), "missing=store.Leftovers"))
		})
	}
}
