package provider_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

func TestKept_ACorrectedCallFailsWhereItsRefusalWasKept(t *testing.T) {
	t.Parallel()
	for _, profile := range []provider.Profile{provider.StripeV1(), provider.TrueLayer(), provider.Mangopay()} {
		b := setup(t, profile, provider.TransportConfig{})
		b.fake.Plan("order-1", fakeprovider.Refuse, fakeprovider.Throttle)
		b.payOnce(t, charge)
		b.payOnce(t, otherCharge)
		b.payOnce(t, otherCharge)
		require.Equal(t, []provider.Outcome{provider.Rejected, provider.Rejected, provider.Failed}, b.ledger.ended, profile.Name)
		require.Empty(t, b.fake.Charges())
	}
}

func TestKept_AKeyThatOnlyTheProviderKnowsMayBeThatOfAPayment(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	b.payOnce(t, charge)
	b.ledger = newLedger() // the database is restored
	b.payOnce(t, otherCharge)
	b.fake.Plan("order-1", fakeprovider.Throttle)
	b.payOnce(t, otherCharge)
	b.payOnce(t, otherCharge)
	require.Equal(t, []provider.Outcome{provider.Mismatch, provider.Rejected, provider.Mismatch}, b.ledger.ended)
}

// answering is a provider with one answer.
func answering(status int, header, body string) roundTripper {
	return func(*http.Request) (*http.Response, error) {
		answer := &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
		if name, value, has := strings.Cut(header, ": "); has {
			answer.Header.Set(name, value)
		}
		return answer, nil
	}
}

func TestKept_HeadersAndBodiesSayWhetherAnotherTryTellsMore(t *testing.T) {
	t.Parallel()
	const adyens = `{"status":500,"errorCode":"903","errorType":"internal"}`
	for _, one := range []struct {
		profile      provider.Profile
		status       int
		header, body string
		want         provider.Outcome
		final        bool
	}{
		{provider.Adyen(), 500, "transient-error: True", adyens, provider.Rejected, false},
		{provider.Adyen(), 500, "Transient-Error: false", adyens, provider.Unknown, true},
		{provider.Adyen(), 500, "", adyens, provider.Unknown, true},
		{provider.Adyen(), 504, "", "<h1>Gateway Timeout</h1>", provider.Unknown, false},
		{provider.Adyen(), 409, "Transient-Error: true", `{"errorCode":"704"}`, provider.InFlight, false},
		{provider.StripeV1(), 500, "Stripe-Should-Retry: false", "{}", provider.Unknown, true},
		{provider.StripeV1(), 500, "Stripe-Should-Retry: true", "{}", provider.Unknown, false},
		{provider.StripeV1(), 500, "Idempotent-Replayed: true", "{}", provider.Unknown, true},
		{provider.StripeV1(), 402, "Stripe-Should-Retry: false", "{}", provider.Failed, false},
		{provider.StripeV1(), 200, "Stripe-Should-Retry: false", "{}", provider.Completed, false},
		{provider.TrueLayer(), 500, "Tl-Should-Retry: false", "{}", provider.Unknown, true},
		{provider.TrueLayer(), 500, "Tl-Should-Retry: true", "{}", provider.Unknown, false},
		{provider.Worldline(), 409, "", `{"errors":[{"errorCode":"30001002"}]}`, provider.InFlight, false},
		{provider.Worldline(), 409, "", `{"errors":[{"errorCode":"50001127"}]}`, provider.Unknown, true},
		{provider.Mangopay(), 409, "", `{"Type":"idempotent_creation_conflict"}`, provider.Unknown, false}, // and so is the question answered
	} {
		t.Run(fmt.Sprint(one.profile.Name, " ", one.status, " ", one.header), func(t *testing.T) {
			t.Parallel()
			b := setup(t, one.profile, provider.TransportConfig{Base: answering(one.status, one.header, one.body)})
			ctx := b.run(t)
			status, body, err := b.pay(ctx, charge)
			require.NoError(t, err)
			require.Equal(t, []any{one.status, one.body, one.want}, []any{status, body, b.ledger.last()})
			marked := provider.Mark(ctx, errors.New("failed"))
			require.Equal(t, one.final, errors.Is(marked, provider.ErrFinalError))
			require.Equal(t, one.final, strings.Contains(marked.Error(), one.profile.Find))
		})
	}
}

func TestKept_ACardThatSquareDeclinesHasFailed(t *testing.T) {
	t.Parallel()
	for category, want := range map[string]provider.Outcome{"PAYMENT_METHOD_ERROR": provider.Failed, "INVALID_REQUEST_ERROR": provider.Rejected} {
		require.Equal(t, want, provider.Square().Classify(http.StatusBadRequest, nil, []byte(`{"errors":[{"category":"`+category+`"}]}`)))
	}
}

func TestRecall_TheFirstAnswerComesInPlaceOfTheConflict(t *testing.T) {
	t.Parallel()
	for fault, want := range map[fakeprovider.Fault]struct {
		status  int
		body    string
		outcome provider.Outcome
	}{
		fakeprovider.LoseAnswer:     {http.StatusCreated, "pay_1", provider.Replayed},
		fakeprovider.Refuse:         {http.StatusBadRequest, "amount is missing", provider.Failed},
		fakeprovider.ChargeAndBreak: {http.StatusInternalServerError, "internal error", provider.Unknown},
	} {
		one := &http.Transport{MaxConnsPerHost: 1}
		t.Cleanup(one.CloseIdleConnections)
		b := setup(t, provider.Mangopay(), provider.TransportConfig{Base: one})
		b.fake.Plan("order-1", fault)
		b.payOnce(t, charge)
		ctx := b.run(t)
		status, body, err := b.pay(ctx, charge)
		require.NoError(t, err)
		require.Equal(t, []any{want.status, want.outcome}, []any{status, b.ledger.last()})
		require.Contains(t, body, want.body)
		require.Equal(t, want.outcome == provider.Unknown, errors.Is(provider.Mark(ctx, errors.New("failed")), provider.ErrFinalError))
	}
}

func TestTransport_ARequestThatAnSDKUsesAgainHasItsBody(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	b.fake.Plan("order-1", fakeprovider.Transient)
	request, err := http.NewRequestWithContext(b.run(t), http.MethodPost, b.fake.URL+b.path, strings.NewReader(charge))
	require.NoError(t, err)
	for _, want := range []int{http.StatusInternalServerError, http.StatusCreated} {
		answer, err := b.client.Do(request)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, want, answer.StatusCode)
	}
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
	request.GetBody = nil
	_, err = b.client.Do(request) //nolint:bodyclose // there is none
	require.ErrorContains(t, err, "was read before")
}
