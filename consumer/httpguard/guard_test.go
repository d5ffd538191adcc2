package httpguard_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func TestMiddleware_TheSecondTryGetsTheFirstAnswer(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	first := b.send(order(key, nil), b.charge)
	require.Equal(t, http.StatusCreated, first.Code)
	require.Empty(t, first.Header().Get("Idempotent-Replayed"))
	for range 3 {
		replayed(t, first, b.send(order(key, nil), b.charge))
	}
	b.charged(1)
	require.Equal(t, http.StatusCreated, b.send(order(otherKey, nil), b.charge).Code)
	b.charged(2)
}

func TestMiddleware_AKeyWithAnotherRequestIsRefusedAndRevealsNothing(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusUnprocessableEntity, http.StatusConflict} {
		b := setup(t, func(config *httpguard.Config) { config.KeyReusedStatus = status })
		first := b.send(order(key, nil), b.charge)
		other := order(key, func(r *http.Request) { r.URL.Path = "/refunds" })
		refused(t, b.send(other, b.charge), status, "key_reused")
		replayed(t, first, b.send(order(key, nil), b.charge))
		b.charged(1)
	}
}

func TestMiddleware_OneOfManyClientsRuns(t *testing.T) {
	t.Parallel()
	b := setup(t, noHold)
	const clients = 50
	answers := make(chan *httptest.ResponseRecorder, clients)
	var others sync.WaitGroup
	others.Add(clients - 1)
	endpoint := func(w http.ResponseWriter, r *http.Request) {
		others.Wait() // until all the others are refused
		b.charge(w, r)
	}
	var group sync.WaitGroup
	for range clients {
		group.Go(func() {
			w := b.send(order(key, nil), endpoint)
			if w.Code != http.StatusCreated {
				others.Done()
			}
			answers <- w
		})
	}
	group.Wait()
	close(answers)
	var first *httptest.ResponseRecorder
	for w := range answers {
		if w.Code == http.StatusCreated {
			require.Nil(t, first)
			first = w
			continue
		}
		refused(t, w, http.StatusConflict, "in_progress")
		seconds, err := strconv.Atoi(w.Header().Get("Retry-After"))
		require.NoError(t, err)
		require.True(t, 1 <= seconds && seconds <= 30, "%d", seconds)
	}
	replayed(t, first, b.send(order(key, nil), b.charge))
	b.charged(1)
}

func TestMiddleware_ADoubleClickCanWaitForTheAnswer(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.BusyHold = time.Minute })
	second := make(chan *httptest.ResponseRecorder, 1)
	first := b.send(order(key, nil), func(w http.ResponseWriter, r *http.Request) {
		go func() { second <- b.send(order(key, nil), b.charge) }()
		b.charge(w, r)
	})
	replayed(t, first, <-second)
	b.charged(1)
}

func TestMiddleware_ARequestPastItsRetentionIsHandledAsThePolicySays(t *testing.T) {
	t.Parallel()
	for policy, want := range map[dedup.ExpiredPolicy]int{
		"": http.StatusGone, dedup.RejectExpired: http.StatusGone, dedup.NewGeneration: http.StatusCreated,
	} {
		b := setup(t, func(config *httpguard.Config) { config.Expired, config.Retention = policy, time.Hour })
		b.send(order(key, nil), b.charge)
		b.store.Advance(time.Hour)
		w := b.send(order(key, nil), b.charge)
		require.Equal(t, want, w.Code)
		if want == http.StatusGone {
			refused(t, w, want, "key_expired")
			b.charged(1)
		} else {
			b.charged(2)
		}
	}
}

func TestMiddleware_AStoreThatIsAwayRunsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	for range 4 { // the first and its retries
		b.store.takes = append(b.store.takes, store.ErrUnavailable)
	}
	w := b.send(order(key, nil), b.charge)
	refused(t, w, http.StatusServiceUnavailable, "unavailable")
	require.Equal(t, "5", w.Header().Get("Retry-After"))
	b.charged(0)
}

func TestMiddleware_AScopeThatIsFloodedWaits(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.NewKeys = 1 })
	first := b.send(order(key, nil), b.charge)
	w := b.send(order(otherKey, nil), b.charge)
	refused(t, w, http.StatusTooManyRequests, "too_many_keys")
	require.Equal(t, "60", w.Header().Get("Retry-After"))
	replayed(t, first, b.send(order(key, nil), b.charge))
	require.Equal(t, http.StatusCreated, b.send(order(otherKey, from("bob")), b.charge).Code)
}

func TestMiddleware_WritesOfTheSettlementComeWithTheAnswerOnly(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	paying := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			err := consumer.Settle(r.Context(), func(ctx context.Context) error {
				tx, err := memory.TxFrom(ctx)
				if err != nil {
					return err
				}
				return tx.Put(strconv.Itoa(code), "paid")
			})
			if err != nil {
				code = http.StatusInternalServerError
			}
			w.WriteHeader(code)
		}
	}
	require.Equal(t, http.StatusPaymentRequired, b.send(order(key, nil), paying(http.StatusPaymentRequired)).Code)
	require.Empty(t, b.store.Keys())
	require.Equal(t, http.StatusOK, b.send(order(otherKey, nil), paying(http.StatusOK)).Code)
	require.Equal(t, []string{"200"}, b.store.Keys())
}

func TestMiddleware_AnOutageOfScopeAsksForARetry(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) {
		config.Scope = func(*http.Request) (string, error) { return "", dedup.NotNow(http.ErrServerClosed) }
	})
	refused(t, b.send(order(key, nil), b.charge), http.StatusServiceUnavailable, "unavailable")
	b.charged(0)
}
