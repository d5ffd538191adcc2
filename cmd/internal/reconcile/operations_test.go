package reconcile_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/reconcile"
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/repair/compare"
)

func TestCompare_MissesOnlyCallsThatMustHaveMovedMoney(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		provider   string
		from       export
		missing    bool
		operations string
	}{
		{"stripe-v1", stripePayments(), true, "charges payment_intents payment_intents/*/confirm payment_intents/pi_Letters/capture charges/*/capture"},
		{"stripe-v1", balance(), true, "refunds transfers payouts transfers/*/reversals"},
		{"stripe-v1", stripePayments(), false, "transfers payouts refunds"},
		{"stripe-v1", balance(), false, `invoiceitems account_links tax/calculations tax/transactions/create_reversal billing/meter_events payment_links
			coupons accounts/*/external_accounts payment_intents/* charges/* refunds/* subscriptions subscription_schedules/*/cancel invoices/*/void
			checkout/sessions billing_portal/sessions a_resource_of_next_year`},
		{"paypal-orders-v2", paypal(), true, "checkout/orders/*/capture payments/captures/*/refund"},
		{"paypal-orders-v2", paypal(), false, "checkout/orders/*/track billing/subscriptions billing/subscriptions/*/suspend invoicing/invoices"},
		{"adyen", adyen(), false, "sessions paymentLinks cardDetails"},
	} {
		for operation := range strings.FieldsSeq(one.operations) {
			loaded, err := reconcile.Load(t.Context(), strings.NewReader(one.from.head), statement.Columns{})
			require.NoError(t, err)
			made := record("completed: A " + operation + " completed " + one.provider)
			found, _ := (&compare.Comparison{Export: loaded, Provider: one.provider, Until: now, Sure: true}).Compare(made)
			require.Equal(t, one.missing, len(found) > 0, operation)
		}
	}
}

func TestCompare_ACallOfStripeWithoutMoneyDoesNotCloudThePaymentOfItsStep(t *testing.T) {
	t.Parallel()
	from := stripePayments("ch_1,$A,Paid")
	loaded, err := reconcile.Load(t.Context(), strings.NewReader(references.Replace(from.head+"\n"+from.rows[0])), statement.Columns{})
	require.NoError(t, err)
	made := record("unresolved: A tax/calculations completed stripe-v1, A payment_intents unknown stripe-v1")
	_, proven := (&compare.Comparison{Export: loaded, Provider: "stripe-v1"}).Compare(made)
	require.True(t, proven)
}
