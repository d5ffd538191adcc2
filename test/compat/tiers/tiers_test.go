package tiers_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/storetest"
)

var quiet = slog.New(slog.DiscardHandler)

func TestLeasedTier_FitsIn300Lines(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("store_test.go")
	require.NoError(t, err)
	require.Less(t, bytes.Count(source, []byte("\n")), 300, "a rule that every backend repeats belongs in dedup or store")
	require.NotContains(t, string(source), "oncebox/store/", "it must lean on no other backend")
	require.NotContains(t, string(source), "oncebox/internal/")
}

func TestLeasedTier_KeepsItsPartOfTheContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) storetest.Backend {
		st := newSmall()
		return storetest.Backend{Inbox: st, Records: st, Calls: st, Advance: func(_ context.Context, d time.Duration) error {
			st.mu.Lock()
			defer st.mu.Unlock()
			st.ahead += d
			return nil
		}}
	})
}

// payments returns a function that delivers an order to a leased consumer of st, whose handler is pay.
func payments(t *testing.T, st *small, pay func(order string) error) func(order string) error {
	t.Helper()
	leased, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "payments", Key: consumer.Metadata("order_id"), Logger: quiet},
		Recovery: consumer.SafeToRepeat(time.Hour),
	})
	require.NoError(t, err)
	handle := leased.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, pay(msg.Metadata.Get("order_id"))
	})
	return func(order string) error {
		msg := message.NewMessageWithContext(t.Context(), "m-"+order, []byte(`{}`))
		msg.Metadata.Set("order_id", order)
		_, err := handle(msg)
		return err
	}
}

func TestLeasedTier_DuplicateTakesEffectOnce(t *testing.T) {
	t.Parallel()
	var paid atomic.Int64
	deliver := payments(t, newSmall(), func(string) error {
		paid.Add(1)
		return nil
	})
	var deliveries sync.WaitGroup
	for range 8 {
		deliveries.Go(func() { _ = deliver("order-1") }) // one that finds the record busy may be nacked
	}
	deliveries.Wait()
	require.NoError(t, deliver("order-1"))
	require.EqualValues(t, 1, paid.Load())
	require.NoError(t, deliver("order-2"))
	require.EqualValues(t, 2, paid.Load())
}

func TestLeasedTier_PermanentFailureIsDeadLetteredOnce(t *testing.T) {
	t.Parallel()
	st, runs := newSmall(), 0
	deliver := payments(t, st, func(string) error {
		runs++
		return dedup.Permanent(errors.New("declined"))
	})
	require.NoError(t, deliver("order-1"))
	require.NoError(t, deliver("order-1"))
	require.Equal(t, 1, runs)
	require.Len(t, st.letters, 1)
}

func TestLeasedTier_GuardReplaysTheAnswer(t *testing.T) {
	t.Parallel()
	guard, err := httpguard.New(newSmall(), httpguard.Config{
		Name: "charges", Recovery: consumer.SafeToRepeat(time.Hour), Logger: quiet,
		Scope: func(*http.Request) (string, error) { return "ada", nil },
	})
	require.NoError(t, err)
	charges := 0
	handler := guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		charges++
		w.WriteHeader(http.StatusCreated)
		_, _ = fmt.Fprintf(w, "charge %d", charges)
	}))
	post := func(body string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/charges", strings.NewReader(body))
		r.Header.Set("Idempotency-Key", `"8e03978e-40d5-43e8-bc93-6894a57f9324"`)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	for _, replayed := range []string{"", "true"} {
		answer := post("amount=100")
		require.Equal(t, http.StatusCreated, answer.Code)
		require.Equal(t, "charge 1", answer.Body.String())
		require.Equal(t, replayed, answer.Header().Get("Idempotent-Replayed"))
	}
	require.Equal(t, http.StatusUnprocessableEntity, post("amount=200").Code, "the key belongs to another request")
	require.Equal(t, 1, charges)
}
