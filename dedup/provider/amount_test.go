package provider_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

func TestWithAmount_ReachesTheLedgerAndChangesNothingElse(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	_, _, err := b.pay(b.run(t), charge)
	require.NoError(t, err)
	_, _, err = b.pay(provider.WithAmount(b.run(t), 1200, "eur"), charge)
	require.NoError(t, err)
	want := b.ledger.opened[0]
	require.Zero(t, want.Amount)
	want.Amount = provider.Amount{Minor: 1200, Currency: "EUR"}
	require.Equal(t, want, b.ledger.opened[1])
	require.Equal(t, provider.Replayed, b.ledger.last())
}

func TestWithAmount_ThatIsNoneStopsTheCall(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	for _, wrong := range []provider.Amount{{Minor: -1, Currency: "EUR"}, {Minor: 1, Currency: "€"}, {Minor: 1, Currency: "euro"}, {Minor: 1}, {}} {
		ctx := provider.WithAmount(b.run(t), wrong.Minor, wrong.Currency)
		_, _, err := b.pay(ctx, charge)
		require.ErrorContains(t, err, "Amount: ")
		require.True(t, dedup.HadNoEffect(provider.Mark(ctx, err)))
	}
	require.Empty(t, b.ledger.opened)
}

func TestAmount_HasTheDecimalsOfItsCurrency(t *testing.T) {
	t.Parallel()
	for want, amount := range map[string]provider.Amount{
		"": {}, "0.00 EUR": {Currency: "EUR"}, "0.05 USD": {Minor: 5, Currency: "USD"}, "1250 JPY": {Minor: 1250, Currency: "JPY"},
		"1.250 KWD": {Minor: 1250, Currency: "KWD"}, "0.1250 CLF": {Minor: 1250, Currency: "CLF"}, "500 ISK": {Minor: 500, Currency: "ISK"},
		"92233720368547758.07 IDR": {Minor: math.MaxInt64, Currency: "IDR"},
	} {
		require.Equal(t, want, amount.String())
	}
}
