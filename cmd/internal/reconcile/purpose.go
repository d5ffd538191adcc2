package reconcile

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/statement"
)

// purpose is what a call does, inferred from the name of its operation.
type purpose uint8

const (
	pays     purpose = iota // makes a payment; the default
	confirms                // advances a payment, perhaps only to its authorization
	captures
	refunds
	cancels
	prepares // moves no money
)

// purposeOf classifies an operation by the last name in its path: "POST /*/captures/*/refund" refunds.
func purposeOf(operation string) purpose {
	operation = strings.ToLower(operation)
	last := strings.TrimRight(operation, "/*")
	last = last[strings.LastIndexByte(last, '/')+1:]
	switch {
	case containsAny(operation, "/setup_intents", "/payment_methods", "/paymentmethods", "/vault/", "/catalogs/"):
		return prepares
	case containsAny(last, "refund", "revers"):
		return refunds
	case containsAny(last, "cancel", "void"):
		return cancels
	case containsAny(last, "capture"):
		return captures
	case containsAny(last, "confirm", "authoriz", "authoris", "execute", "details"):
		return confirms
	case strings.Contains(operation, "/") && containsAny(last, "customers", "products", "prices", "plans", "tokens", "mandates"):
		return prepares
	}
	return pays
}

func containsAny(text string, parts ...string) bool {
	for _, part := range parts {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}

func (p purpose) takes() bool  { return p <= captures }
func (p purpose) undoes() bool { return p == refunds || p == cancels }

// sees interprets an effect for a call with this purpose. It returns Done for the intended effect, and zero for an
// irrelevant one. alone is set if only this call can have caused the effect.
func (p purpose) sees(one effect, alone bool) statement.State {
	givenBack := one.state == statement.Refunded || one.state == statement.Cancelled
	switch {
	case p.takes() && one.kind == statement.Refund, p == prepares && !alone:
		return 0
	case p == prepares && one.kind == statement.Other:
		return statement.Done
	case !p.undoes(), one.kind == statement.Other:
		return one.state
	case one.kind == statement.Refund, one.kind == statement.Any && alone:
		if one.state == statement.Refunded || p == cancels && givenBack {
			return statement.Done
		}
		return one.state
	case one.state == statement.Cancelled:
		return statement.Done
	case givenBack: // a payment says so while its refund may still fail
		return statement.Unsaid
	}
	return 0
}
