package provider

import (
	"net/http"
	"time"
)

const day = 24 * time.Hour

// maxUUID bounds keys of providers that name no limit: a UUID is what they recommend.
const maxUUID = 36

// Profiles returns all built-in profiles.
func Profiles() []Profile {
	return []Profile{
		StripeV1(), StripeV2(), Adyen(),
		PayPalOrdersV2(), PayPalVaultV3(), PayPalPaymentsV1(), PayPalPaymentsV2(), PayPalPayouts(), PayPalSubscriptions(),
		PayPalCatalog(), Braintree(), CheckoutCom(), Square(), GoCardless(), Worldline(), Mangopay(), TrueLayer(), Qonto(),
		BankTransfer(),
	}
}

// StripeV1 returns the profile of Stripe's /v1 API. Keys are shared by all endpoints of an account and mode. A 500 is
// stored and replayed, and leaves the outcome unknown. A 400 may be stored too; a corrected call then needs a new
// generation.
//
// A payment intent that is answered with 200 is Completed, but paid only if its status is succeeded. With
// requires_action, processing or requires_capture it is not paid yet, so the handler must read the status.
func StripeV1() Profile {
	return Profile{
		Name: "stripe-v1", builtIn: "stripe-v1", Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: 255,
		Window: day, Margin: time.Hour,
		Replay: OriginalAnswer, ReplayHeader: "Idempotent-Replayed", KeepsFailures: Yes, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs: append([]Sign{
			{http.StatusConflict, "error.code", "idempotency_key_in_use", InFlight},
			{http.StatusConflict, "", "", Rejected}, // another call was working on the same object
			{http.StatusBadRequest, "error.type", "idempotency_error", Mismatch},
		}, declines("status", "failed")...),
		ErrorSigns: []ErrorSign{ // https://docs.stripe.com/error-low-level
			{Header: "Stripe-Should-Retry", Value: "true", Means: Unknown},
			{Header: "Stripe-Should-Retry", Value: "false", Means: Unknown, Final: true},
			{Header: "Idempotent-Replayed", Value: "true", Means: Unknown, Final: true},
		},
		Decline: "402; a 200 is paid only with status succeeded",
		Find:    "GET /v1/events has the key as request.idempotency_key, for 30 days",
		Source:  "https://docs.stripe.com/api/idempotent_requests", SourceDate: "2026-09-30",
	}
}

// StripeV2 returns the profile of Stripe's /v2 API. A repeated call finishes what the first left undone.
func StripeV2() Profile {
	return Profile{
		Name: "stripe-v2", builtIn: "stripe-v2", Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: 255,
		Window: 30 * day, Margin: time.Hour,
		Replay: CurrentState, KeepsFailures: No, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs: []Sign{
			{http.StatusConflict, "", "", InFlight},
			{http.StatusBadRequest, "error.type", "idempotency_error", Mismatch},
		},
		ErrorSigns: []ErrorSign{{Header: "Stripe-Should-Retry", Value: "false", Means: Unknown, Final: true}},
		Find:       "GET /v2/core/events has the key as reason.request.idempotency_key, for 30 days",
		Source:     "https://docs.stripe.com/api-v2-overview", SourceDate: "2026-11",
	}
}

// IdempotencyKey returns the profile of any API that takes the header Idempotency-Key, such as one for e-mail. name identifies the API
// in the ledger, so keep it. window is how long the API keeps a key by its own documents. With zero, no call is repeated.
//
// By using it, you state that within the window a repeated call has no second effect and gets the first answer, also if
// the first call has ended in a server error. If the API does not promise the latter, set RemembersErrors to [No].
func IdempotencyKey(name string, window time.Duration) Profile {
	return Profile{
		Name: name, Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: 36,
		Window: window, Margin: max(min(window/10, time.Hour), 0), Replay: OriginalAnswer, RemembersErrors: Yes,
		Source: "https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/", SourceDate: "2025-10",
	}
}

// Adyen returns the profile of Adyen's API. All credentials of a company account share keys, so set a secret;
// otherwise knowing an intent is enough to read its answer. The reference field does not deduplicate. A refused
// payment has status 200, and is Failed.
func Adyen() Profile {
	return Profile{
		Name: "adyen", Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: 64,
		Window: 7 * day, Margin: time.Hour, Regional: true, // older sources say 31 days
		Replay: OriginalAnswer, KeepsFailures: Yes, RemembersErrors: Yes,
		Signs: append([]Sign{
			{http.StatusUnprocessableEntity, "errorCode", "704", InFlight},
			{http.StatusConflict, "errorCode", "704", InFlight},
			{http.StatusServiceUnavailable, "errorCode", "703", Rejected}, // the store of keys is down
		}, declines("resultCode", "Refused", "Error", "Cancelled")...),
		ErrorSigns: []ErrorSign{ // as its API describes RequestedTestErrorResponseCode
			{Header: "Transient-Error", Value: "true", Means: Rejected},
			{Path: "errorCode", Means: Unknown, Final: true}, // its own error, and not that of a gateway
		},
		Decline: "200 with resultCode Refused, Error or Cancelled", Find: "its reports have the reference as Merchant Reference",
		Source: "https://docs.adyen.com/development-resources/api-idempotency", SourceDate: "2026-05-23",
	}
}

// Braintree returns the profile of Braintree's GraphQL API, where the key is an input field. Errors have status 200,
// and invalid input gets the same error as a call in flight, so only credential errors are conclusive.
//
// The field is available only to some accounts, so a call with a lost answer is not repeated. If your account
// supports it, set Window to 30 days and set Margin.
func Braintree() Profile {
	const class = "errors.extensions.errorClass"
	return Profile{
		Name: "braintree", Field: "apiRequestKey", Form: UUIDForm, MaxBytes: maxUUID,
		Replay: CurrentState, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs: append([]Sign{
			{http.StatusOK, class, "AUTHENTICATION", Rejected},
			{http.StatusOK, class, "AUTHORIZATION", Rejected},
			{http.StatusOK, "errors.message", "", Unknown},
		}, declines("data.*.transaction.status", "PROCESSOR_DECLINED", "GATEWAY_REJECTED", "FAILED")...),
		Decline: "200 with status PROCESSOR_DECLINED, GATEWAY_REJECTED or FAILED", Find: "search transactions for the reference as orderId",
		Source: "https://developer.paypal.com/braintree/graphql/integration_guides/idempotency", SourceDate: "2026-11",
	}
}

// CheckoutCom returns the profile of Checkout.com's API. It stores only 2xx answers, and would execute a call again
// after a 5xx, whatever its effect. A call is therefore not repeated after a 5xx or a lost answer: look the payment
// up with GET /payments?reference=.
func CheckoutCom() Profile {
	return Profile{
		Name: "checkout.com", Header: "Cko-Idempotency-Key", Form: UUIDForm, MaxBytes: maxUUID,
		Window: day, Margin: time.Hour,
		Replay: OriginalAnswer, KeepsFailures: No, RemembersErrors: No,
		Repeatable: []Repeat{
			{Call: "POST /payments"}, {Call: "POST /payments/*/authorizations"}, {Call: "POST /payments/*/cancellations"}, {Call: "POST /payments/*/captures"},
			{Call: "POST /payments/*/refunds"}, {Call: "POST /payments/*/voids"}, {Call: "POST /payment-contexts"}, {Call: "POST /transfers"},
		},
		Signs:   append(declines("status", "Declined"), Sign{http.StatusConflict, "", "", InFlight}),
		Decline: "2xx with a response_code from 20000", Find: "GET /payments?reference=",
		Source: "https://checkout.com/docs/payments/manage-payments/retry-a-payment", SourceDate: "2026-01-07",
	}
}

// Square returns the profile of Square's API, where the key is a body field. Square does not publish its window. Ask
// for it and set Window and Margin; otherwise a call with a lost answer is not repeated.
func Square() Profile {
	return Profile{
		Name: "square", Field: "idempotency_key", Form: UUIDForm, MaxBytes: 45,
		Replay: OriginalAnswer, KeepsFailures: Yes, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs: []Sign{
			{http.StatusBadRequest, "errors.code", "IDEMPOTENCY_KEY_REUSED", Mismatch},
			{http.StatusBadRequest, "errors.category", "PAYMENT_METHOD_ERROR", Failed},
		},
		Decline:    "4xx with category PAYMENT_METHOD_ERROR",
		Find:       "GET /v2/payments has the reference as reference_id; POST /v2/payments/cancel voids by the key",
		Source:     "https://developer.squareup.com/forums/t/how-long-are-idempotency-keys-retained-for-the-createpayment-endpoint/28303",
		SourceDate: "2026-10-22",
	}
}

// GoCardless returns the profile of GoCardless's API. A repeated call gets a conflict; fetch the resource named in
// error.errors.links.conflicting_resource_id. The provider window is unknown. Unless you set Window and Margin, a
// call with a lost answer is not repeated.
func GoCardless() Profile {
	return Profile{
		Name: "gocardless", Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: maxUUID,
		Replay: Conflict, KeepsFailures: No, RemembersErrors: Yes,
		Unrepeatable: []string{"POST /actions/*"}, // the key is for creations
		Signs:        []Sign{{http.StatusConflict, "error.errors.reason", "idempotent_creation_conflict", Replayed}},
		Decline:      "201; the status is failed later, even after confirmed", Find: "GET /payments?mandate= has the reference, if it is in metadata",
		Source: "https://gocardless.com/blog/idempotency-keys", SourceDate: "2024-06",
	}
}

// Worldline returns the profile of the Worldline Direct API. A 409 means a call in flight, or else a conflict with
// the state of the payment, which may already be captured.
func Worldline() Profile {
	return Profile{
		Name: "worldline", Header: "X-GCS-Idempotence-Key", Form: UUIDForm, MaxBytes: 40,
		Window: day, Margin: time.Hour,
		Replay: CurrentState, ReplayHeader: "X-GCS-Idempotence-Request-Timestamp", RemembersErrors: Yes, ComparesParameters: No,
		Repeatable: []Repeat{
			{Call: "POST /payments"}, {Call: "POST /payments/*/capture"}, {Call: "POST /payments/*/cancel"}, {Call: "POST /payments/*/refund"},
			{Call: "POST /payments/*/complete"}, {Call: "POST /payments/*/subsequent"}, {Call: "POST /payouts"},
		},
		Signs: append([]Sign{ // as in its SDKs; older ones use 1409
			{http.StatusConflict, "errors.errorCode", "30001002", InFlight},
			{http.StatusConflict, "errors.errorCode", "1409", InFlight},
			{http.StatusConflict, "errors.code", "1409", InFlight},
		}, declines("payment.status", "REJECTED")...),
		ErrorSigns: []ErrorSign{{Status: http.StatusConflict, Path: "errors.errorCode", Means: Unknown, Final: true}},
		Decline:    "402; read the status of a 201, too", Find: "its webhooks have the reference as merchantReference",
		Source: "https://docs.direct.worldline-solutions.com/integration/api-developer-guide/idempotent-requests", SourceDate: "2026-11",
	}
}

// Mangopay returns the profile of Mangopay's API. A repeated call always gets a conflict, so a [Transport] fetches
// and returns the first answer. If that is a refusal the call is Failed, since the key is used up.
func Mangopay() Profile {
	return Profile{
		Name: "mangopay", Header: "Idempotency-Key", Form: UUIDForm, MinBytes: 16, MaxBytes: 36,
		Charset: "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-",
		Window:  day, Margin: time.Hour,
		Replay: Conflict, KeepsFailures: Yes, RemembersErrors: Yes,
		Recall:  &Recall{Path: "/*/*/responses/{key}", Status: "StatusCode", Body: "Resource"},
		Signs:   declines("Status", "FAILED"),
		Decline: "200; Status is FAILED, at once or later", Find: "GET /v2.01/{ClientId}/responses/{key}, for 24 hours",
		Source: "https://docs.mangopay.com/api-reference/overview/idempotency", SourceDate: "2026-11",
	}
}

// TrueLayer returns the profile of TrueLayer's Payments API v3. Its signature covers the key, so sign requests in
// [TransportConfig.Base], below the [Transport].
func TrueLayer() Profile {
	return Profile{
		Name: "truelayer", Header: "Idempotency-Key", Form: UUIDForm, MaxBytes: maxUUID,
		Window: 30 * day, Margin: time.Hour, // older sources say 6 hours
		Replay: OriginalAnswer, KeepsFailures: Yes, RemembersErrors: Yes, ComparesParameters: Yes,
		Signs: append([]Sign{
			{http.StatusConflict, "", "", InFlight},
			{http.StatusUnprocessableEntity, "", "", Mismatch},
		}, declines("status", "failed")...),
		ErrorSigns: []ErrorSign{{Header: "Tl-Should-Retry", Value: "false", Means: Unknown, Final: true}},
		Decline:    "2xx; the status is failed, at once or later", Find: "its webhooks have the reference, if it is in metadata",
		Source: "https://docs.truelayer.com/docs/add-idempotency-to-your-payments-requests", SourceDate: "2026-06-02",
	}
}

// Qonto returns the profile of Qonto's API. It stores only successes, and briefly. After a 5xx or a lost answer the
// call is not repeated, and an operator must check.
func Qonto() Profile {
	return Profile{
		Name: "qonto", Header: "X-Qonto-Idempotency-Key", Form: UUIDForm, MaxBytes: maxUUID,
		Window: 30 * time.Minute, Margin: 5 * time.Minute,
		Replay: OriginalAnswer, KeepsFailures: No, RemembersErrors: No, ComparesParameters: No,
		Signs:   declines("transfer.status", "declined"),
		Decline: "2xx; the status is declined later", Find: "GET /v2/sepa/transfers has the reference",
		Source: "https://docs.qonto.com/get-started/general/idempotent-requests", SourceDate: "2026-11",
	}
}

// BankTransfer returns the profile of an ISO 20022 transfer. Banks don't deduplicate by EndToEndId, so there is one
// try; after a lost answer, ask the bank. The key also serves as the MsgId of a file with one transfer, and [UETR]
// derives the UETR from it.
func BankTransfer() Profile {
	return Profile{
		Name: "bank-transfer", Field: "EndToEndId", Form: ReferenceForm, MaxBytes: 35,
		// Slashes are allowed in some places only, so here they are not.
		Charset: "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-?:().,'+",
		Replay:  NoReplay, KeepsFailures: No, RemembersErrors: No, ComparesParameters: No,
		Decline:    "a status report (pain.002), or a return on the statement",
		Find:       "the statement has the key as EndToEndId, maybe in pieces: look for its first 16 characters",
		Source:     "https://www.europeanpaymentscouncil.eu/document-library/guidance-documents/clarification-paper-use-slashes-references-identifications-and",
		SourceDate: "2023",
	}
}
