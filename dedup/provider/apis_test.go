package provider_test

import (
	"context"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// through returns a bed whose provider is served, and whose client has another profile.
func through(t *testing.T, profile, served provider.Profile) *bed {
	t.Helper()
	b := setup(t, served, provider.TransportConfig{})
	b.client = setup(t, profile, provider.TransportConfig{}).client
	return b
}

func TestAPIs_APayoutThroughTheClientForOrdersIsMadeOnce(t *testing.T) {
	t.Parallel()
	const bare = `{"intent":"order-1"}`
	renamed := provider.PayPalOrdersV2()
	renamed.Name = "second account"
	for _, profile := range []provider.Profile{provider.PayPalOrdersV2(), renamed} {
		b := through(t, profile, provider.PayPalPayouts())
		b.fake.Plan("order-1", fakeprovider.BadGateway)
		b.payOnce(t, bare)
		b.refused(t, bare)

		b = through(t, profile, provider.PayPalPayouts())
		b.fake.Plan("order-1", fakeprovider.BadGateway)
		b.payOnce(t, charge)
		b.payOnce(t, charge)
		require.Equal(t, provider.Replayed, b.ledger.last(), "with its batch id it is repeated, and PayPal's refusal is understood")
		require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
		require.Equal(t, profile.Name, b.ledger.opened[0].Provider)
	}
}

func TestAPIs_ACallHasTheShorterWindowOfItsProfileAndItsPath(t *testing.T) {
	t.Parallel()
	const orders = 5*time.Hour + 30*time.Minute
	extended, listed := provider.PayPalOrdersV2(), provider.PayPalOrdersV2()
	extended.Window = 72 * time.Hour
	listed.Repeatable = []provider.Repeat{{Call: "POST /pay"}}
	for _, one := range []struct {
		profile provider.Profile
		path    string
		want    time.Duration
	}{
		{provider.PayPalPaymentsV2(), "/v2/checkout/orders", orders},
		{provider.PayPalPaymentsV2(), "/gateway/v2/checkout/orders/1/capture", orders},
		{provider.PayPalPaymentsV2(), "/v2/checkout/orders/1/track", 0},
		{provider.PayPalOrdersV2(), "/v2/payments/captures/1/refund", orders},
		{provider.PayPalOrdersV2(), "/v3/vault/payment-tokens", 165 * time.Minute},
		{provider.PayPalOrdersV2(), "/v1/payments/payment", 0},
		{provider.PayPalOrdersV2(), "/v2/invoicing/invoices/1/send", 0},
		{extended, "/v2/checkout/orders", 71*time.Hour + 30*time.Minute},
		{listed, "/pay", orders},
		{provider.StripeV2(), "/v1/payment_intents", 23 * time.Hour},
		{provider.StripeV2(), "/v2/money_management/outbound_payments", 719 * time.Hour},
		{provider.StripeV1(), "/v2/money_management/outbound_payments", 23 * time.Hour},
	} {
		asked := calls(t, one.profile, [3]string{"https://api.test" + one.path, json, "{}"})
		require.Equal(t, one.want, asked[0].Window, "%s: %s", one.profile.Name, one.path)
	}
}

// desk is a provider that gives each request the same status, and notes its key.
type desk struct {
	*bed
	status int
	keys   []string
}

func openDesk(t *testing.T, profile provider.Profile) *desk {
	t.Helper()
	d := &desk{status: http.StatusGatewayTimeout}
	d.bed = setup(t, profile, provider.TransportConfig{Base: roundTripper(func(req *http.Request) (*http.Response, error) {
		d.keys = append(d.keys, req.Header.Get(profile.Header))
		return respond(d.status, io.NopCloser(strings.NewReader("{}"))), nil
	})})
	return d
}

// post sends a request to path, with the header if one is given as name and value.
func (d *desk) post(ctx context.Context, path string, header ...string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://api.test"+path, strings.NewReader("amount=1200"))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", form)
	if len(header) > 0 {
		request.Header[header[0]] = header[1:]
	}
	answer, err := d.client.Do(request)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

// rerun is the context of a run that follows one with an unknown outcome.
func (d *desk) rerun(t *testing.T) context.Context {
	again := intent(d.ledger)
	again.Fresh = false
	return provider.WithIntent(t.Context(), again)
}

func TestAPIs_AConflictMeansWhatTheAPIOfThePathSays(t *testing.T) {
	t.Parallel()
	own := provider.StripeV1()
	own.Signs = append(own.Signs, provider.Sign{Status: http.StatusTeapot, Means: provider.Failed})
	for status, want := range map[int]provider.Outcome{http.StatusConflict: provider.InFlight, http.StatusTeapot: provider.Failed} {
		d := openDesk(t, own)
		d.status = status
		require.NoError(t, d.post(d.run(t), "/v2/core/accounts"))
		require.Equal(t, want, d.ledger.last())
	}
}

func TestAccount_ARetryGoesToTheAccountOfTheFirstTry(t *testing.T) {
	t.Parallel()
	accounts := [][]string{nil, {"Stripe-Account", "acct_1"}, {"stripe-account", "acct_2"}, {"Stripe-Context", "acct_3"}}
	for i, first := range accounts {
		for j, second := range accounts {
			d := openDesk(t, provider.StripeV1())
			require.NoError(t, d.post(d.run(t), "/v1/charges", first...))
			if err := d.post(d.rerun(t), "/v1/charges", second...); i == j {
				require.NoError(t, err)
				require.Equal(t, d.keys[0], d.keys[1])
			} else {
				require.ErrorIs(t, err, provider.ErrParametersDiffer, "%v, then %v", first, second)
				require.Len(t, d.keys, 1)
			}
		}
	}
}

// Release 1f313ed has stored these values. They are never edited.
func TestStoredCall_IsRepeatedWithItsKey(t *testing.T) {
	t.Parallel()
	const path, key = "/v1/customers/cus_NffrFeUfNVxHib/balance_transactions", "09d1c554-fe96-55f9-bdec-1e293b2c13ed"
	parameters, err := hex.DecodeString("f14d6d26939ce828c4c544161a9e46af9664281f26d0665b8deb47a20fbe4331")
	require.NoError(t, err)
	for _, account := range [][]string{nil, {"Stripe-Account", "acct_1"}} {
		d := openDesk(t, provider.StripeV1())
		d.ledger.calls["stripe-v1: POST /*/customers/cus_NffrFeUfNVxHib/balance_transactions"] = provider.Entry{
			Key: key, Parameters: [32]byte(parameters), FirstAt: time.Now(), Pending: 1,
		}
		require.ErrorIs(t, d.post(d.rerun(t), path+"?other", account...), provider.ErrParametersDiffer)
		require.NoError(t, d.post(d.rerun(t), path, account...))
		require.Equal(t, []string{key}, d.keys)
		require.Len(t, d.ledger.calls, 1)
		require.Equal(t, key, d.ledger.opened[0].Key, "it is also derived as before")
	}
}

func TestIDs_ARetryWithAnotherIDIsRefused(t *testing.T) {
	t.Parallel()
	for _, ids := range [][2]string{
		{"cus_NffrFeUfNVxHib", "cus_QxwbLmRtsPaKdu"},
		{"cus_NffrFeUfNVxHib", "cus_Q7wbLmRtsPaKdu"},
		{"cus_N7frFeUfNVxHib", "cus_Qxwblmrtspakdu"},
		{"QFQTPCQHXSKGKXWB", "NC6HT9CRT65ZGN82"},
		{"pay_mbabizuzbcmevzgjkqswxyzabc", "pay_mbabizu24mvu3mela5njyhpit4"},
		{"ana@example.com", "bo@example.com"},
	} {
		first, second := "/v1/customers/"+ids[0]+"/charges", "/v1/customers/"+ids[1]+"/charges"
		for _, status := range []int{http.StatusGatewayTimeout, http.StatusOK} {
			d := openDesk(t, provider.StripeV1())
			d.status = status
			require.NoError(t, d.post(d.run(t), first))
			again := d.rerun(t)
			for range 2 { // as an SDK tries again
				require.ErrorIs(t, d.post(again, second), provider.ErrParametersDiffer, ids)
			}
			require.True(t, provider.Unsettled(again))
			require.Len(t, d.keys, 1)
		}

		d := openDesk(t, provider.StripeV1())
		run := d.run(t)
		require.NoError(t, d.post(run, first))
		require.ErrorIs(t, d.post(run, second), provider.ErrParametersDiffer, "also within one run")
		require.NoError(t, d.post(run, first))
	}
}

func TestIDs_CallsThatAreNoRetriesAreMade(t *testing.T) {
	t.Parallel()
	const ana, bo = "/v1/customers/cus_Ana/charges", "/v1/customers/cus_Bo/charges"
	t.Run("after a rejection", func(t *testing.T) {
		d := openDesk(t, provider.StripeV1())
		d.status = http.StatusNotFound
		require.NoError(t, d.post(d.run(t), ana))
		require.NoError(t, d.post(d.rerun(t), bo))
	})
	t.Run("in another step", func(t *testing.T) {
		d := openDesk(t, provider.StripeV1())
		require.NoError(t, d.post(d.run(t), ana))
		require.NoError(t, d.post(provider.WithStep(d.rerun(t), "second"), bo))
	})
	t.Run("of another operation", func(t *testing.T) {
		d := openDesk(t, provider.Adyen())
		for _, name := range []string{"amountUpdates", "technicalCancel", "balance_transactions", "captures"} {
			require.NoError(t, d.post(d.rerun(t), "/v71/payments/1/"+name))
		}
	})
	t.Run("both in each run", func(t *testing.T) {
		d := openDesk(t, provider.StripeV1())
		d.status = http.StatusOK
		require.NoError(t, d.post(d.run(t), ana)) // and the process dies
		for range 2 {
			again := d.rerun(t)
			require.NoError(t, d.post(again, ana))
			require.NoError(t, d.post(again, bo))
		}
	})
}
