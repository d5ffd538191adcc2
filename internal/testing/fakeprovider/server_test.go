package fakeprovider_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// ask sends a request with key, and returns the answer's status and body.
func ask(t *testing.T, fake *fakeprovider.Server, method, target, key, body string) (int, string) {
	t.Helper()
	request := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Idempotency-Key", key)
	recorder := httptest.NewRecorder()
	fake.Handler().ServeHTTP(recorder, request)
	answer := recorder.Result()
	defer answer.Body.Close()
	read, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, string(read)
}

func TestServer_ChargesOncePerKeyUntilTheWindowIsOver(t *testing.T) {
	t.Parallel()
	var told []string
	fake := fakeprovider.New(provider.StripeV1(), fakeprovider.Config{OnCharge: func(made fakeprovider.Charge) { told = append(told, made.ID) }})
	pay := func(key string) { ask(t, fake, http.MethodPost, "/v1/charges", key, "metadata[intent]=order-1") }
	pay("a")
	pay("a")
	fake.Advance(24*time.Hour - time.Minute)
	pay("a")
	require.Equal(t, map[string]int{"order-1": 1}, fake.Charges())
	fake.Advance(time.Minute)
	pay("a")
	pay("b")
	pay("")
	pay("")
	require.Equal(t, map[string]int{"order-1": 5}, fake.Charges())
	require.Equal(t, map[string]int{"order-1": 7}, fake.Calls())
	require.Equal(t, []string{"pay_1", "pay_2", "pay_3", "pay_4", "pay_5"}, told)
}

func TestServer_KeepsFailuresWhereTheProviderDoes(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		profile provider.Profile
		again   int
	}{{provider.StripeV1(), http.StatusPaymentRequired}, {provider.GoCardless(), http.StatusCreated}} {
		fake := fakeprovider.New(one.profile, fakeprovider.Config{})
		fake.Plan("", fakeprovider.Decline)
		first, _ := ask(t, fake, http.MethodPost, "/payments", "a", "intent=order-1")
		require.Equal(t, http.StatusPaymentRequired, first)
		again, _ := ask(t, fake, http.MethodPost, "/payments", "a", "intent=order-1")
		require.Equal(t, one.again, again)
	}
}

func TestServer_TellsWhatHappened(t *testing.T) {
	t.Parallel()
	fake := fakeprovider.New(provider.GoCardless(), fakeprovider.Config{})
	ask(t, fake, http.MethodPost, "/payments", "a", "intent=order-1&reference=R1")
	ask(t, fake, http.MethodPost, "/payments", "b", "intent=order-2&reference=R2")
	status, conflict := ask(t, fake, http.MethodPost, "/payments", "a", "intent=order-1&reference=R1")
	require.Equal(t, http.StatusConflict, status)
	require.Contains(t, conflict, `"conflicting_resource_id":"pay_1"`)
	for _, target := range []string{"/payments/pay_1", "/payments?intent=order-1", "/payments?reference=R1"} {
		status, body := ask(t, fake, http.MethodGet, target, "", "")
		require.Equal(t, http.StatusOK, status)
		var found struct{ Charges []fakeprovider.Charge }
		require.NoError(t, json.Unmarshal([]byte(body), &found))
		require.Equal(t, []fakeprovider.Charge{{ID: "pay_1", Intent: "order-1", Reference: "R1"}}, found.Charges, target)
	}
	_, none := ask(t, fake, http.MethodGet, "/payments?intent=order-3", "", "")
	require.JSONEq(t, `{"charges":[]}`, none)
}

func TestServer_ClosesWhileARequestHangs(t *testing.T) {
	t.Parallel()
	fake, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(t, err)
	hold := fake.Hold("order-1")
	asked := make(chan error, 1)
	go func() {
		answer, err := http.Post(fake.URL, "application/json", strings.NewReader(`{"intent":"order-1"}`))
		if err == nil {
			answer.Body.Close()
		}
		asked <- err
	}()
	<-hold.Reached
	require.Empty(t, fake.Charges())
	fake.Close()
	<-asked
	require.Eventually(t, func() bool { return fake.Charges()["order-1"] == 1 }, 3*time.Minute, time.Millisecond, "the provider goes on")
}
