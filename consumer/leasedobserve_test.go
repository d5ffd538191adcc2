package consumer_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func observing(config *consumer.LeasedConfig) { config.Mode = dedup.Observe }

func TestLeasedObserve_RunsWhatEnforceWouldNot(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		id      string
		prepare func(b *leasedBed)
		verdict dedup.Verdict
		class   dedup.Class
	}{
		"a message without a key": {"", func(*leasedBed) {}, "", dedup.ClassInvalidKey},
		"a duplicate":             {"1", func(b *leasedBed) { b.acked("1", b.charge) }, dedup.Replay, ""},
		"while the store is away": {"1", func(b *leasedBed) { b.store.fail("Take", store.ErrUnavailable) }, "", dedup.ClassInfrastructure},
		"while the consumer waits for the store": {"1", func(b *leasedBed) {
			b.store.fail("Take", store.ErrUnavailable)
			b.acked("0", b.charge)
		}, "", dedup.ClassInfrastructure},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, observing)
			c.prepare(b)
			before := b.charges.Load()
			b.acked(c.id, func(*message.Message) ([]*message.Message, error) {
				b.charges.Add(1)
				return nil, nil
			})
			require.Equal(t, before+1, b.charges.Load())
			require.Empty(t, b.letters())
			observed := b.events[len(b.events)-2]
			require.Equal(t, consumer.EventObserved, observed.Kind)
			require.Equal(t, c.verdict, observed.Verdict)
			require.Equal(t, c.class, observed.Class)
		})
	}
}

func TestLeasedObserve_RefusesNobody(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		observing(config)
		config.OwnerBound, config.NewKeys = true, 1
	})
	for _, id := range []string{"1", "2"} { // the second floods its scope
		for _, user := range []string{"ada", "bob"} {
			_, err := b.ask(user, id, nil)
			require.NoError(t, err)
		}
	}
	b.charged(4)
}

func TestLeasedObserve_WritesWhatBelongsToAnEffectWhoeverHasLeft(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, observing)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := b.Do(ctx, consumer.Request{Key: dedup.Key{Scope: "ada", ID: "1"}}, func(ctx context.Context) (store.Answer, error) {
		cancel()
		return created, consumer.Settle(ctx, func(ctx context.Context) error {
			tx, err := memory.TxFrom(ctx)
			if err != nil {
				return err
			}
			return errors.Join(ctx.Err(), tx.Put("1", "paid"))
		})
	})
	require.NoError(t, err)
	b.charged(0, "1")
}

func TestLeasedObserve_RepeatsOnlyItsWritesAfterAConflict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, observing)
		b.acked("1", b.chargeAmidRivals(5*time.Second))
		b.charged(1, "1")
		b.nacked("2", b.chargeAmidRivals(time.Hour))
		b.charged(2, "1")
	})
}

func TestReconciliation_LeavesWhatWasOnlyObserved(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, observing)
	require.Panics(t, func() {
		_, _ = b.ask("ada", "1", nil)
		_, _ = b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "ada", ID: "2"}}, func(context.Context) (store.Answer, error) { panic("oops") })
	})
	b.store.Advance(time.Hour)
	all, err := consumer.NewReconciliation(b.Leased, consumer.ReconciliationConfig{
		Ask: consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			t.Error("asked about a shadow")
			return consumer.Finding{}, nil
		}),
	})
	require.NoError(t, err)
	resolved, err := all.Once(t.Context())
	require.NoError(t, err)
	require.Zero(t, resolved)
}

// A service that sends stable keys of its own must not begin to charge twice because it is being observed.
func TestLeasedObserve_KeepsTheHandlersOwnProviderKey(t *testing.T) {
	t.Parallel()
	keys := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { keys <- r.Header.Get("Idempotency-Key") }))
	defer server.Close()
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: server.Client().Transport})
	require.NoError(t, err)
	sent := func(b *leasedBed, header http.Header) string {
		b.acked("1", func(msg *message.Message) ([]*message.Message, error) {
			request, err := http.NewRequestWithContext(msg.Context(), http.MethodPost, server.URL+"/v1/charges", nil)
			require.NoError(t, err)
			request.Header = header
			answer, err := transport.RoundTrip(request)
			require.NoError(t, err)
			return nil, answer.Body.Close()
		})
		return <-keys
	}
	b := setupLeased(t, observing)
	require.Equal(t, "order-1", sent(b, http.Header{"Idempotency-Key": {"order-1"}}))
	require.Equal(t, "order-1", sent(b, http.Header{"idempotency-key": {"order-1"}}))
	first := sent(b, http.Header{})
	require.NotEqual(t, first, sent(b, http.Header{}), "without a key of its own, the provider blocks nothing either")
	enforcing := setupLeased(t, func(*consumer.LeasedConfig) {})
	require.NotEqual(t, "order-1", sent(enforcing, http.Header{"Idempotency-Key": {"order-1"}}))
}
