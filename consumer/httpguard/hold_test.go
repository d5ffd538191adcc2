package httpguard_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store"
)

func noHold(config *httpguard.Config) { config.BusyHold = -1 }

// begin starts a request whose handler takes a while, and returns when it is at work.
func (b *bed) begin(takes time.Duration, endpoint http.HandlerFunc) <-chan *httptest.ResponseRecorder {
	answer := make(chan *httptest.ResponseRecorder, 1)
	go func() {
		answer <- b.send(order(key, nil), func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(takes)
			endpoint(w, r)
		})
	}()
	synctest.Wait()
	return answer
}

func TestHold_ARetryWaitsForTheSlowestHandler(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		first := b.begin(30*time.Second-time.Millisecond, b.charge)
		refused(t, b.send(order(key, func(r *http.Request) { r.URL.Path = "/refunds" }), b.charge), http.StatusUnprocessableEntity, "key_reused")
		second := b.send(order(key, nil), b.charge)
		replayed(t, <-first, second)
		b.charged(1)
	})
}

func TestHold_ARetryOutlastsALeaseThatNobodyEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		// Another process takes the record over, and dies.
		b.send(order(key, nil), b.answering(http.StatusTooManyRequests))
		_, err := b.store.Reclaim(t.Context(), b.store.taken, b.record(key).Record.LockVersion)
		require.NoError(t, err)
		refused(t, b.look(key, "ada"), http.StatusConflict, "in_progress")
		require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code)
	})
}

// skewedStore makes leases longer, as one without a clock of its own does.
type skewedStore struct{ *faultyStore }

func (skewedStore) Bounds() store.Bounds { return store.Bounds{Skew: 5 * time.Second} }

func TestHold_ARetryOutlastsALeaseThatTheStoreHasMadeLonger(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		skewed := skewedStore{b.store}
		var err error
		b.Guard, err = httpguard.New(skewed, httpguard.Config{Name: "charges", Scope: userOf, Recovery: consumer.SafeToRepeat(24 * time.Hour)})
		require.NoError(t, err)
		b.send(order(key, nil), b.answering(http.StatusTooManyRequests))
		dead := b.store.taken
		dead.Lease += skewed.Bounds().Skew
		_, err = b.store.Reclaim(t.Context(), dead, b.record(key).Record.LockVersion)
		require.NoError(t, err)
		require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code)
	})
}

func TestHold_ARetryDoesNotRepeatWhatMayHaveHappened(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, manual)
		b.begin(time.Second, b.answering(http.StatusBadGateway))
		refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
		b.charged(1)
	})
}

func TestHold_EndsWithBusyHoldOrWithItsClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, func(config *httpguard.Config) { config.BusyHold = 7 * time.Second })
		first := b.begin(20*time.Second, b.charge)
		for patience, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: 7 * time.Second} {
			client, leave := context.WithTimeout(t.Context(), patience)
			began := time.Now()
			refused(t, b.send(order(key, nil).WithContext(client), b.charge), http.StatusConflict, "in_progress")
			require.Equal(t, want, time.Since(began))
			leave()
		}
		require.Equal(t, http.StatusCreated, (<-first).Code)
	})
}
