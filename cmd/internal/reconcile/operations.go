package reconcile

import (
	"slices"
	"strings"
)

// nature is what the name of an operation says about a call.
type nature struct {
	purpose purpose
	// optional is set if the call may succeed without a payment, or with one that does not bear its reference.
	optional bool
	// outgoing is set for a payout or a transfer.
	outgoing bool
}

// natureOf classifies an operation of the provider whose profile has this name.
func natureOf(provider, operation string) nature {
	method, path, _ := strings.Cut(strings.ToLower(operation), " /")
	if path != "" && strings.Contains(strings.ToLower(provider), "stripe") && (strings.HasPrefix(path, "*/") || strings.HasPrefix(path, "v1/")) {
		return stripeNature(method, strings.Split(strings.TrimRight(path, "/"), "/")[1:])
	}
	last := strings.TrimRight(path, "/*")
	switch last[strings.LastIndexByte(last, '/')+1:] {
	case "track", "trackers", "trackers-batch", "webhooks", "suspend", "activate", "deactivate", "revise", "carddetails", "storedpaymentmethods":
		return nature{purpose: prepares}
	case "sessions", "paymentlinks", "payment-links", "payment_links", "subscriptions", "invoices", "amountupdates":
		return nature{optional: true}
	}
	if path != "" && method == "patch" {
		return nature{purpose: prepares}
	}
	return nature{purpose: purposeOf(operation)}
}

// stripeOperations are the paths of Stripe's API that move money, or may, without the version. * is any id. The few are
// listed, since the hundreds of others move none.
var stripeOperations = []struct {
	nature
	paths string
}{
	{nature{purpose: pays}, "charges payment_intents"},
	{nature{purpose: confirms}, "payment_intents/*/confirm"},
	{nature{purpose: captures}, "charges/*/capture payment_intents/*/capture"},
	{nature{purpose: refunds}, "refunds charges/*/refund charges/*/refunds transfers/*/reversals payouts/*/reverse"},
	{nature{purpose: cancels}, "payment_intents/*/cancel payouts/*/cancel"},
	{nature{outgoing: true}, "payouts transfers"},
	{nature{purpose: refunds, optional: true}, "application_fees/*/refunds credit_notes terminal/readers/*/refund_payment"},
	{nature{optional: true}, `invoices invoices/*/pay invoices/*/finalize subscriptions subscriptions/* subscriptions/*/resume subscription_items
		subscription_items/* subscription_schedules quotes/*/accept checkout/sessions topups payment_intents/*/apply_customer_balance
		payment_intents/*/increment_authorization payment_intents/*/verify_microdeposits terminal/readers/*/process_payment_intent
		terminal/readers/*/confirm_payment_intent treasury/outbound_payments treasury/outbound_transfers treasury/inbound_transfers
		money_management/outbound_payments money_management/outbound_transfers money_management/inbound_transfers
		payments/off_session_payments climate/orders`},
}

// stripePaths has the paths of stripeOperations by their first segment.
var stripePaths = func() map[string][]stripePath {
	all := make(map[string][]stripePath)
	for _, group := range stripeOperations {
		for path := range strings.FieldsSeq(group.paths) {
			segments := strings.Split(path, "/")
			all[segments[0]] = append(all[segments[0]], stripePath{segments, group.nature})
		}
	}
	return all
}()

type stripePath struct {
	segments []string
	nature   nature
}

func stripeNature(method string, segments []string) nature {
	for len(segments) > 0 && segments[0] == "*" { // a gateway's prefix
		segments = segments[1:]
	}
	if method == "post" && len(segments) > 0 {
		for _, known := range stripePaths[segments[0]] {
			if slices.EqualFunc(known.segments, segments, func(want, got string) bool { return want == "*" || want == got }) {
				return known.nature
			}
		}
	}
	return nature{purpose: prepares}
}
