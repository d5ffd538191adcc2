package provider_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
)

func TestClassify_TellsADeclineWithAStatusOfSuccessFromAPayment(t *testing.T) {
	t.Parallel()
	const declined, captured = `{"payments": {"captures": [{"status": "DECLINED"}]}}`, `{"payments": {"captures": [{"status": "COMPLETED"}]}}`
	for _, c := range []struct {
		profile      provider.Profile
		failed, paid string
	}{
		{provider.StripeV1(), `{"object": "refund", "status": "failed"}`, `{"status": "requires_payment_method"}`},
		{provider.Adyen(), `{"resultCode": "Refused"}`, `{"resultCode": "Pending"}`},
		{provider.PayPalOrdersV2(), `{"purchase_units": [` + declined + `]}`, `{"purchase_units": [` + declined + `, ` + captured + `]}`},
		{provider.PayPalPaymentsV1(), `{"state": "failed"}`, `{"state": "approved"}`},
		{provider.PayPalPaymentsV2(), `{"status": "DECLINED"}`, `{"status": "PENDING"}`},
		{provider.PayPalPayouts(), `{"batch_header": {"batch_status": "DENIED"}}`, `{"batch_header": {"batch_status": "PENDING"}}`},
		{provider.PayPalSubscriptions(), `{"status": "DECLINED"}`, `{"status": "ACTIVE"}`},
		{
			provider.Braintree(), `{"data": {"charge": {"transaction": {"status": "GATEWAY_REJECTED"}}}}`,
			`{"data": {"first": {"transaction": {"status": "FAILED"}}, "second": {"transaction": {"status": "SETTLING"}}}}`,
		},
		{provider.CheckoutCom(), `{"approved": false, "status": "Declined"}`, `{"approved": true, "status": "Authorized"}`},
		{provider.Worldline(), `{"payment": {"status": "REJECTED"}}`, `{"payment": {"status": "CAPTURED"}}`},
		{provider.Mangopay(), `{"Status": "FAILED"}`, `{"Status": "CREATED"}`},
		{provider.TrueLayer(), `{"status": "failed"}`, `{"status": "authorization_required"}`},
		{provider.Qonto(), `{"transfer": {"status": "declined"}}`, `{"transfer": {"status": "pending"}}`},
	} {
		for body, want := range map[string]provider.Outcome{
			c.failed: provider.Failed, c.paid: provider.Completed, c.failed[:len(c.failed)-1]: provider.Completed, `{"purchase_units": [], "data": {}}`: provider.Completed,
		} {
			require.Equal(t, want, c.profile.Classify(http.StatusCreated, nil, []byte(body)), "%s: %s", c.profile.Name, body)
		}
	}
}
