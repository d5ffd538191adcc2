package provider

import (
	"net/http"
	"slices"
	"time"
)

// PayPalOrdersV2 returns the profile of PayPal's orders API. PayPal extends its window to 72 hours on request.
func PayPalOrdersV2() Profile {
	profile := payPal("paypal-orders-v2", 6*time.Hour, 30*time.Minute)
	profile.Unrepeatable = []string{"POST /orders/*/confirm-payment-source", "POST /orders/*/track"}
	profile.Decline = "422 such as INSTRUMENT_DECLINED, or 2xx with a payment that is DECLINED, DENIED or FAILED"
	profile.Signs = slices.Concat(profile.Signs,
		declines("purchase_units.payments.captures.status", "DECLINED", "FAILED"), declines("purchase_units.payments.authorizations.status", "DENIED"))
	return profile
}

// PayPalVaultV3 returns the profile of PayPal's API for payment tokens.
func PayPalVaultV3() Profile {
	profile := payPal("paypal-vault-v3", 3*time.Hour, 15*time.Minute)
	profile.Find = "GET /v3/vault/payment-tokens?customer_id= lists the tokens of a customer"
	return profile
}

// PayPalPaymentsV1 returns the profile of PayPal's former payments API. It honours the key when a payment is
// executed, refunded or voided. Calls that create, authorize or capture one ignore the key, and are never repeated if
// they may have taken effect.
func PayPalPaymentsV1() Profile {
	profile := payPal("paypal-payments-v1", 30*day, time.Hour)
	profile.Repeatable = []Repeat{
		{Call: "POST /v1/payments/payment/*/execute"},
		{Call: "POST /v1/payments/sale/*/refund"},
		{Call: "POST /v1/payments/capture/*/refund"},
		{Call: "POST /v1/payments/authorization/*/void"},
		{Call: "POST /v1/payments/orders/*/do-void"},
		{Call: "PATCH /v1/payments/payment/*"}, // sets values, and has no key
	}
	profile.Decline = "400 INSTRUMENT_DECLINED, or 2xx with state failed or denied"
	profile.Signs = append(profile.Signs, declines("state", "failed", "denied")...)
	return profile
}

// PayPalPaymentsV2 returns the profile of PayPal's API for captures, refunds and authorizations.
func PayPalPaymentsV2() Profile {
	profile := payPal("paypal-payments-v2", 45*day, time.Hour)
	profile.Decline = "422 such as TRANSACTION_REFUSED, or 201 with status DECLINED, DENIED or FAILED"
	profile.Signs = append(profile.Signs, declines("status", "DECLINED", "DENIED", "FAILED")...)
	return profile
}

// PayPalPayouts returns the profile of PayPal's payouts API. It deduplicates by sender_batch_header.sender_batch_id
// instead of the key: set that field to the result of [Reference]. Without it, a payout that may have been made is
// never repeated. PayPal refuses a duplicate with a link to the original, which counts as Replayed.
func PayPalPayouts() Profile {
	profile := payPal("paypal-payouts", 30*day, time.Hour)
	profile.Repeatable = []Repeat{
		{Call: "POST /v1/payments/payouts", Reference: "sender_batch_header.sender_batch_id"},
		{Call: "POST /v1/payments/payouts-item/*/cancel"}, // is refused the second time
	}
	profile.Decline, profile.Find = "201; batch_status is DENIED later, or an item FAILED", "its webhooks have the reference as sender_batch_id"
	profile.Replay, profile.ComparesParameters = Conflict, No
	profile.Signs = append(profile.Signs,
		Sign{http.StatusBadRequest, "name", "VALIDATION_ERROR", Rejected}, // of that field, too
		Sign{http.StatusBadRequest, "details.field", "SENDER_BATCH_ID", Replayed},
		Sign{http.StatusCreated, "batch_header.batch_status", "DENIED", Failed},
	)
	return profile
}

// PayPalSubscriptions returns the profile of PayPal's subscriptions API.
func PayPalSubscriptions() Profile {
	profile := payPal("paypal-subscriptions", 3*day, time.Hour)
	profile.Decline = "2xx; a transaction is DECLINED, at once or later"
	profile.Signs = append(profile.Signs, declines("status", "DECLINED")...)
	profile.Find = "GET /v1/billing/subscriptions/{id}/transactions lists the payments of a subscription"
	return profile
}

// PayPalCatalog returns the profile of PayPal's products API.
func PayPalCatalog() Profile {
	profile := payPal("paypal-catalog", 3*day, time.Hour)
	profile.Find = "GET /v1/catalogs/products/{id}, if the reference is the id"
	return profile
}

// payPalIssues lists the issues of a 422 by outcome. Any other issue means that nothing happened.
var payPalIssues = map[Outcome][]string{
	Failed: {"INSTRUMENT_DECLINED", "TRANSACTION_REFUSED", "PAYMENT_SOURCE_DECLINED_BY_PROCESSOR"},
	// PayPal is working on it by itself.
	InFlight: {"ORDER_COMPLETION_IN_PROGRESS", "ORDER_IS_PENDING_APPROVAL"},
	// It was done before, by a call of this intent or of another.
	Unknown: {
		"ORDER_ALREADY_CAPTURED", "ORDER_ALREADY_AUTHORIZED", "ORDER_ALREADY_COMPLETED", "ORDER_COMPLETED_OR_VOIDED",
		"ORDER_CANNOT_BE_CONFIRMED", "PAYMENT_ALREADY_APPROVED", "AUTHORIZATION_ALREADY_CAPTURED", "PREVIOUSLY_CAPTURED",
		"PREVIOUSLY_VOIDED", "CAPTURE_FULLY_REFUNDED", "DUPLICATE_INVOICE_ID",
	},
}

// payPal is what its APIs have in common. They differ in how long they remember a key, and in the
// length that they take: 38 bytes are safe with all.
func payPal(name string, window, margin time.Duration) Profile {
	var signs []Sign
	for _, status := range []int{http.StatusBadRequest, http.StatusConflict, http.StatusUnprocessableEntity} {
		for _, path := range []string{"name", "details.issue"} {
			signs = append(signs,
				Sign{status, path, "DUPLICATE_REQUEST_ID", Mismatch},
				Sign{status, path, "PAYPAL_REQUEST_ID_PREVIOUSLY_USED", Mismatch},
			)
		}
	}
	signs = append(signs,
		Sign{http.StatusConflict, "details.issue", "PREVIOUS_REQUEST_IN_PROGRESS", InFlight},
		Sign{http.StatusConflict, "name", "RESOURCE_CONFLICT", InFlight},
		Sign{http.StatusBadRequest, "name", "INSTRUMENT_DECLINED", Failed}, // as Payments v1 says it
	)
	for _, means := range []Outcome{Unknown, InFlight, Failed} { // the worst first: an answer may have several
		for _, issue := range payPalIssues[means] {
			signs = append(signs, Sign{http.StatusUnprocessableEntity, "details.issue", issue, means})
		}
	}
	return Profile{
		Name: name, builtIn: name, Header: "PayPal-Request-Id", Form: UUIDForm, MinBytes: 1, MaxBytes: 38,
		Window: window, Margin: margin,
		Replay: CurrentState, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs:  signs,
		Find:   "GET /v1/reporting/transactions has the reference as invoice_id or custom_field, up to 3 hours late",
		Source: "https://github.com/paypal/paypal-rest-api-specifications", SourceDate: "2024-02-03",
	}
}
