package fakeprovider

// Paths returns the payment endpoints of the named provider. Only the first honours the idempotency key.
func Paths(name string) []string {
	switch name {
	case "paypal-payments-v1":
		return []string{"/v1/payments/payment/PAY-1/execute", "/v1/payments/payment", "/v1/payments/authorization/1/capture"}
	case "paypal-orders-v2":
		return []string{"/v2/checkout/orders/1/capture", "/v2/checkout/orders/1/confirm-payment-source"}
	case "checkout.com":
		return []string{"/payments", "/payment-links"}
	case "gocardless":
		return []string{"/payments", "/payments/PM1/actions/retry"}
	case "worldline":
		return []string{"/v2/shop/payments", "/v2/shop/paymentlinks"}
	case "mangopay":
		return []string{"/v2.01/shop/payins/card/direct"}
	case "paypal-payouts":
		return []string{"/v1/payments/payouts"}
	case "paypal-payments-v2":
		return []string{"/v2/payments/authorizations/1/capture"}
	case "paypal-vault-v3":
		return []string{"/v3/vault/payment-tokens"}
	case "paypal-subscriptions":
		return []string{"/v1/billing/subscriptions"}
	case "paypal-catalog":
		return []string{"/v1/catalogs/products"}
	case "stripe-v2":
		return []string{"/v2/payments"}
	}
	return []string{"/v1/payments"}
}
