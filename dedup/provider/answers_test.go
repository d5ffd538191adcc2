package provider_test

import (
	"maps"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// situations lead to one answer, which is that of the last request.
var situations = map[string]func(t *testing.T, b *bed){
	"first call": func(t *testing.T, b *bed) { b.payOnce(t, charge) },
	"again":      func(t *testing.T, b *bed) { b.payOnce(t, charge); b.payOnce(t, charge) },
	"other parameters": func(t *testing.T, b *bed) {
		b.payOnce(t, charge)
		b.payOnce(t, otherCharge)
	},
	"in flight": func(t *testing.T, b *bed) {
		hold := b.fake.Hold("order-1")
		first := make(chan struct{})
		go func() {
			defer close(first)
			_, _, _ = b.pay(b.run(t), charge)
		}()
		<-hold.Reached
		b.payOnce(t, charge)
		t.Cleanup(func() { hold.Release(); <-first })
	},
	"declined":             planned(fakeprovider.Decline),
	"invalid":              planned(fakeprovider.Invalid),
	"unauthorized":         planned(fakeprovider.Unauthorized),
	"throttled":            planned(fakeprovider.Throttle),
	"broken":               planned(fakeprovider.Break),
	"charged, then broken": planned(fakeprovider.ChargeAndBreak),
	"transient":            planned(fakeprovider.Transient),
	"bad gateway":          planned(fakeprovider.BadGateway),
	"keys down":            planned(fakeprovider.KeysDown),
	"answer lost":          planned(fakeprovider.LoseAnswer),
	"request lost":         planned(fakeprovider.LoseRequest),
}

func planned(fault fakeprovider.Fault) func(t *testing.T, b *bed) {
	return func(t *testing.T, b *bed) {
		b.fake.Plan("order-1", fault)
		b.payOnce(t, charge)
	}
}

func (b *bed) payOnce(t *testing.T, body string) {
	t.Helper()
	_, _, _ = b.pay(b.run(t), body)
}

// answers are what most providers' come to.
var answers = map[string]provider.Outcome{
	"first call": provider.Completed, "again": provider.Completed, "other parameters": provider.Completed,
	"in flight": provider.InFlight, "declined": provider.Failed, "invalid": provider.Rejected, "unauthorized": provider.Rejected,
	"throttled": provider.Rejected, "broken": provider.Unknown, "keys down": provider.Unknown, "answer lost": provider.Unknown,
	"request lost": provider.Unknown, "charged, then broken": provider.Unknown, "transient": provider.Unknown, "bad gateway": provider.Unknown,
}

func TestTransport_TellsTheAnswersOfEachProvider(t *testing.T) {
	t.Parallel()
	payPal := map[string]provider.Outcome{"other parameters": provider.Mismatch}
	for _, provided := range []struct {
		profile provider.Profile
		differs map[string]provider.Outcome
	}{
		{provider.StripeV1(), map[string]provider.Outcome{"again": provider.Replayed, "other parameters": provider.Mismatch}},
		{provider.StripeV2(), map[string]provider.Outcome{"other parameters": provider.Mismatch}},
		{provider.Adyen(), map[string]provider.Outcome{"keys down": provider.Rejected, "transient": provider.Rejected}},
		{provider.PayPalOrdersV2(), payPal},
		{provider.PayPalVaultV3(), payPal},
		{provider.PayPalPaymentsV1(), payPal},
		{provider.PayPalPaymentsV2(), payPal},
		{provider.PayPalPayouts(), map[string]provider.Outcome{"again": provider.Replayed, "other parameters": provider.Replayed}},
		{provider.PayPalSubscriptions(), payPal},
		{provider.PayPalCatalog(), payPal},
		{provider.CheckoutCom(), nil},
		{provider.GoCardless(), map[string]provider.Outcome{
			"again": provider.Replayed, "other parameters": provider.Replayed, "in flight": provider.Unknown,
		}},
		{provider.Worldline(), map[string]provider.Outcome{"again": provider.Replayed, "other parameters": provider.Replayed}},
		{provider.Mangopay(), map[string]provider.Outcome{
			"again": provider.Replayed, "other parameters": provider.Replayed, "in flight": provider.Unknown,
		}},
		{provider.TrueLayer(), map[string]provider.Outcome{"other parameters": provider.Mismatch}},
		{provider.Qonto(), map[string]provider.Outcome{"in flight": provider.Unknown}},
	} {
		want := maps.Clone(answers)
		maps.Copy(want, provided.differs)
		for situation, come := range situations {
			t.Run(provided.profile.Name+"/"+situation, func(t *testing.T) {
				t.Parallel()
				profile := provided.profile
				if profile.Window == 0 { // as its account manager may say
					profile.Window, profile.Margin = provider.StripeV1().Window, provider.StripeV1().Margin
				}
				profile.RemembersErrors = provider.Yes // else some of these calls were not made
				b := setup(t, profile, provider.TransportConfig{
					// Blind, so that the provider has to find out.
					Parameters: func(*http.Request, []byte) (map[string]dedup.Value, error) {
						return map[string]dedup.Value{"nothing": dedup.NullValue()}, nil
					},
				})
				come(t, b)
				require.Equal(t, want[situation], b.ledger.last())
				require.LessOrEqual(t, b.fake.Charges()["order-1"], 1)
			})
		}
	}
}
