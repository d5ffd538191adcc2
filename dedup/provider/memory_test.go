package provider_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// silent are ways in which a provider charges and does not say so.
var silent = []fakeprovider.Fault{fakeprovider.ChargeAndBreak, fakeprovider.LoseAnswer, fakeprovider.HangUp}

// refused pays once more, which must not reach the provider.
func (b *bed) refused(t *testing.T, body string) {
	t.Helper()
	ctx := b.run(t)
	_, _, err := b.pay(ctx, body)
	require.ErrorIs(t, err, provider.ErrWindowOver)
	require.True(t, provider.Unsettled(ctx))
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Calls())
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
}

func TestMemory_AnUnknownOutcomeIsNotRepeatedWhereErrorsAreForgotten(t *testing.T) {
	t.Parallel()
	own := provider.StripeV1()
	own.Name, own.RemembersErrors = "checkout.com", "" // it does not say
	for name, profile := range map[string]provider.Profile{
		"checkout.com": provider.CheckoutCom(), "qonto": provider.Qonto(), "one that does not say": own,
	} {
		for _, fault := range silent {
			t.Run(name+"/"+string(fault), func(t *testing.T) {
				t.Parallel()
				b := setup(t, profile, provider.TransportConfig{})
				b.fake.Plan("order-1", fault)
				b.payOnce(t, charge)
				b.refused(t, charge)
			})
		}
	}
}

func TestMemory_ASuccessIsAskedForAgainWhereErrorsAreForgotten(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.CheckoutCom(), provider.TransportConfig{})
	b.payOnce(t, charge)
	status, _, err := b.pay(b.run(t), charge) // the process has died before it was recorded
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, status)
	require.Equal(t, map[string]int{"order-1": 2}, b.fake.Calls())
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
	b.ledger.ahead = provider.CheckoutCom().Window
	_, _, err = b.pay(b.run(t), charge)
	require.ErrorIs(t, err, provider.ErrWindowOver)
}

func TestMemory_ACallWhoseKeyIsIgnoredIsMadeOnce(t *testing.T) {
	t.Parallel()
	goCardless := provider.GoCardless()
	goCardless.Window, goCardless.Margin = time.Hour, time.Minute
	for _, profile := range []provider.Profile{provider.PayPalPaymentsV1(), provider.PayPalOrdersV2(), provider.Worldline(), goCardless} {
		payOnEachPath(t, profile)
	}
}

func payOnEachPath(t *testing.T, profile provider.Profile) {
	t.Helper()
	for i, path := range fakeprovider.Paths(profile.Name) {
		for _, fault := range append(silent, "") {
			t.Run(path+"/"+string(fault), func(t *testing.T) {
				t.Parallel()
				b := setup(t, profile, provider.TransportConfig{})
				b.path = "/sandbox" + path
				b.fake.Plan("order-1", fault)
				b.payOnce(t, charge)
				if i > 0 {
					b.refused(t, charge)
					return
				}
				b.payOnce(t, charge)
				require.Contains(t, []provider.Outcome{provider.Completed, provider.Replayed}, b.ledger.last())
				require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
			})
		}
	}
}

func TestMemory_APayoutIsRepeatedOnlyWithABatchID(t *testing.T) {
	t.Parallel()
	const own = `{"intent":"order-1","sender_batch_header":{"sender_batch_id":"monday"}}`
	blind := func(*http.Request, []byte) (map[string]dedup.Value, error) {
		return map[string]dedup.Value{"nothing": dedup.NullValue()}, nil
	}
	for name, one := range map[string]struct {
		body   string
		config provider.TransportConfig
		again  provider.Outcome // empty: it is not made again
	}{
		"Without":                    {`{"intent":"order-1"}`, provider.TransportConfig{}, ""},
		"Empty":                      {`{"intent":"order-1","sender_batch_header":{"sender_batch_id":""}}`, provider.TransportConfig{}, ""},
		"Reference":                  {charge, provider.TransportConfig{}, provider.Replayed},
		"ReferenceAndOwnParameters":  {charge, provider.TransportConfig{Parameters: blind}, provider.Replayed},
		"OwnText":                    {own, provider.TransportConfig{}, provider.Unknown}, // maybe another intent's
		"OwnTextThatIsNoMoreTheSame": {own, provider.TransportConfig{Parameters: blind}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, provider.PayPalPayouts(), one.config)
			b.fake.Plan("order-1", fakeprovider.ChargeAndBreak)
			b.payOnce(t, one.body)
			if one.again == "" {
				b.refused(t, one.body)
				return
			}
			status, said, err := b.pay(b.run(t), one.body)
			require.NoError(t, err)
			require.Equal(t, http.StatusBadRequest, status)
			require.Contains(t, said, "/v1/payments/payouts/pay_1")
			require.Equal(t, one.again, b.ledger.last())
			require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
		})
	}
}

// warm leaves a connection behind that net/http uses again.
func (b *bed) warm(t *testing.T) {
	t.Helper()
	answer, err := b.client.Get(b.fake.URL)
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, answer.Body)
	require.NoError(t, err)
	answer.Body.Close()
}

// net/http sends a POST with an Idempotency-Key again when a connection breaks that was used before.
func TestResend_ARefusalOfTheSecondSaysNothingOfTheFirst(t *testing.T) {
	t.Parallel()
	for _, profile := range provider.Profiles() {
		if profile.Header != "Idempotency-Key" {
			continue
		}
		for _, refusal := range []fakeprovider.Fault{fakeprovider.Throttle, fakeprovider.Unauthorized, fakeprovider.Invalid} {
			t.Run(profile.Name+"/"+string(refusal), func(t *testing.T) {
				t.Parallel()
				b := setup(t, profile, provider.TransportConfig{})
				b.warm(t)
				b.fake.Plan("order-1", fakeprovider.HangUp, refusal)
				ctx := b.run(t)
				_, _, err := b.pay(ctx, charge)
				require.NoError(t, err)
				require.Equal(t, map[string]int{"order-1": 2}, b.fake.Calls(), "one call, two requests")
				require.Equal(t, provider.Unknown, b.ledger.last())
				require.False(t, dedup.HadNoEffect(provider.Mark(ctx, errors.New("refused"))))

				b.ledger.ahead = max(profile.Window, 1)
				b.fake.Advance(b.ledger.ahead)
				_, _, err = b.pay(b.run(t), charge)
				require.ErrorIs(t, err, provider.ErrWindowOver, "the window is that of the first")
				require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
			})
		}
	}
}

func TestResend_NothingIsSentTwiceThatTheProviderMayForget(t *testing.T) {
	t.Parallel()
	base := &http.Transport{}
	t.Cleanup(base.CloseIdleConnections)
	for name, one := range map[string]struct {
		base http.RoundTripper
		body string
	}{
		"Plain": {nil, charge}, "WithoutBody": {nil, ""}, "BelowAnother": {roundTripper(base.RoundTrip), charge},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own := provider.StripeV1()
			own.Name, own.RemembersErrors = "checkout.com", ""
			b := setup(t, own, provider.TransportConfig{Base: one.base})
			b.warm(t)
			b.fake.Plan("", fakeprovider.HangUp)
			request, err := http.NewRequestWithContext(b.run(t), http.MethodPost, b.fake.URL+b.path, strings.NewReader(one.body))
			require.NoError(t, err)
			request.Header.Set(fakeprovider.IntentHeader, "order-1")
			_, err = b.client.Do(request) //nolint:bodyclose // there is none
			require.Error(t, err)
			require.Equal(t, provider.Unknown, b.ledger.last())
			require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
			require.NotEmpty(t, b.fake.Books()[0].Key)
		})
	}
}
