package fakeprovider

import (
	"net/http"
	"strings"
)

// dialect is how a provider words its answers. It is written from the providers' documentation,
// not from package provider, so that tests compare two readings.
type dialect struct {
	inFlight, mismatch, declined, broken answer
	// refusals are answers to requests that are not worked on.
	refusals map[Fault]answer
	// success describes a charge and its status.
	success func(made Charge, status string) answer
	// conflict tells that there was a request before.
	conflict func(made Charge) answer
	// blocks says that a request in flight is a conflict, too.
	blocks bool
	// perPath says that a key counts for one kind of call only.
	perPath bool
	// keeps says that failures are remembered, too.
	keeps bool
	// forgets says that only calls are remembered whose answer was a success and has arrived.
	forgets bool
	// ignores lists the path suffixes on which the key is ignored.
	ignores []string
	// field of the body is looked at in place of the key.
	field string
}

type object = map[string]any

func say(status int, body object) answer { return answer{status: status, body: body} }

// plain is how providers speak whose documentation names nothing but the status.
func plain() dialect {
	return dialect{
		inFlight: say(http.StatusConflict, object{"message": "in progress"}),
		mismatch: say(http.StatusUnprocessableEntity, object{"message": "key reused"}),
		declined: say(http.StatusPaymentRequired, object{"message": "declined"}),
		broken:   say(http.StatusInternalServerError, object{"message": "internal error"}),
		refusals: map[Fault]answer{
			Invalid:      say(http.StatusBadRequest, object{"message": "amount is missing"}),
			Unauthorized: say(http.StatusUnauthorized, object{"message": "unauthorized"}),
			Throttle:     say(http.StatusTooManyRequests, object{"message": "slow down"}).with("Retry-After", "7"),
			Transient:    say(http.StatusInternalServerError, object{"message": "try again"}),
			KeysDown:     say(http.StatusServiceUnavailable, object{"message": "unavailable"}),
		},
		success: func(made Charge, status string) answer {
			return say(http.StatusCreated, object{"id": made.ID, "status": status})
		},
		conflict: func(Charge) answer { return say(http.StatusConflict, object{"message": "conflict"}) },
	}
}

func dialectOf(name string) dialect {
	d := plain()
	switch {
	case strings.HasPrefix(name, "stripe"):
		failure := func(status int, kind, code string) answer {
			return say(status, object{"error": object{"type": kind, "code": code}})
		}
		d.inFlight = failure(http.StatusConflict, "invalid_request_error", "idempotency_key_in_use")
		d.mismatch = failure(http.StatusBadRequest, "idempotency_error", "")
		d.declined = failure(http.StatusPaymentRequired, "card_error", "card_declined")
		d.broken = failure(http.StatusInternalServerError, "api_error", "")
		d.refusals[Transient] = d.broken.with("Stripe-Should-Retry", "true")
		if name == "stripe-v1" {
			d.keeps, d.broken = true, d.broken.with("Stripe-Should-Retry", "false")
		}
		d.refusals[Invalid] = failure(http.StatusBadRequest, "invalid_request_error", "parameter_missing")
		d.refusals[Throttle] = failure(http.StatusTooManyRequests, "invalid_request_error", "rate_limit").with("Retry-After", "7")
	case name == "adyen":
		d.inFlight = say(http.StatusUnprocessableEntity, object{"status": 422, "errorCode": "704"}).with("transient-error", "true")
		d.declined = say(http.StatusOK, object{"resultCode": "Refused"})
		d.keeps, d.broken = true, say(http.StatusInternalServerError, object{"status": 500, "errorCode": "903", "errorType": "internal"})
		d.refusals[Transient] = d.broken.with("transient-error", "true")
		d.refusals[KeysDown] = say(http.StatusServiceUnavailable, object{"status": 503, "errorCode": "703"}).with("transient-error", "true")
	case strings.HasPrefix(name, "paypal"):
		issue := func(status int, name, issue string) answer {
			return say(status, object{"name": name, "details": []object{{"issue": issue}}})
		}
		d.perPath = true
		d.inFlight = issue(http.StatusConflict, "RESOURCE_CONFLICT", "PREVIOUS_REQUEST_IN_PROGRESS")
		d.mismatch = issue(http.StatusUnprocessableEntity, "UNPROCESSABLE_ENTITY", "PAYPAL_REQUEST_ID_PREVIOUSLY_USED")
		d.declined = issue(http.StatusUnprocessableEntity, "UNPROCESSABLE_ENTITY", "INSTRUMENT_DECLINED")
		switch name {
		case "paypal-orders-v2":
			d.ignores = []string{"/confirm-payment-source"}
		case "paypal-payments-v1":
			d.ignores = []string{"/payment", "/authorize", "/reauthorize", "/capture"}
		case "paypal-payouts":
			d.field = "sender_batch_id"
			d.conflict = func(made Charge) answer {
				return say(http.StatusBadRequest, object{
					"name":    "USER_BUSINESS_ERROR",
					"details": []object{{"field": "SENDER_BATCH_ID", "issue": "Batch with given sender_batch_id already exists"}},
					"links":   []object{{"href": "/v1/payments/payouts/" + made.ID, "rel": "self"}},
				})
			}
		}
	case name == "checkout.com", name == "qonto":
		d.forgets, d.ignores = true, []string{"/payment-links"}
	case name == "braintree":
		// GraphQL: errors come with 200, and one class is for three of them.
		failure := func(class string) answer {
			return say(http.StatusOK, object{"errors": []object{{"message": "failed", "extensions": object{"errorClass": class}}}, "data": nil})
		}
		d.inFlight, d.mismatch, d.broken = failure("VALIDATION"), failure("VALIDATION"), failure("INTERNAL")
		d.refusals[Invalid], d.refusals[Unauthorized] = failure("VALIDATION"), failure("AUTHENTICATION")
		d.success = func(made Charge, status string) answer {
			return say(http.StatusOK, object{"data": object{"transaction": object{"id": made.ID, "status": status}}})
		}
	case name == "worldline":
		d.ignores = []string{"/paymentlinks"}
		d.inFlight = say(http.StatusConflict, object{"errors": []object{{"errorCode": "30001002"}}})
	case name == "truelayer":
		d.refusals[Transient] = d.broken.with("Tl-Should-Retry", "true")
		d.keeps, d.broken = true, d.broken.with("Tl-Should-Retry", "false")
	case name == "square":
		d.keeps, d.declined = true, say(http.StatusBadRequest, object{"errors": []object{{"category": "PAYMENT_METHOD_ERROR", "code": "GENERIC_DECLINE"}}})
		d.mismatch = say(http.StatusBadRequest, object{"errors": []object{{"category": "INVALID_REQUEST_ERROR", "code": "IDEMPOTENCY_KEY_REUSED"}}})
	case name == "gocardless":
		d.ignores = []string{"/actions/retry"}
		d.conflict = func(made Charge) answer {
			return say(http.StatusConflict, object{"error": object{"code": 409, "type": "invalid_state", "errors": []object{{
				"reason": "idempotent_creation_conflict", "links": object{"conflicting_resource_id": made.ID},
			}}}})
		}
	case name == "mangopay":
		d.blocks, d.keeps = true, true
		d.conflict = func(Charge) answer { return say(http.StatusConflict, object{"Type": "idempotent_creation_conflict"}) }
	}
	return d
}
