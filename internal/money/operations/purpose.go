package operations

import "strings"

// Purpose is what a call does, inferred from the name of its operation.
type Purpose uint8

// The purposes.
const (
	Pays     Purpose = iota // makes a payment; the default
	Confirms                // advances a payment, perhaps only to its authorization
	Captures
	Refunds
	Cancels
	Prepares // moves no money
)

// purposeOf classifies an operation by the last name in its path: "POST /*/captures/*/refund" refunds.
func purposeOf(operation string) Purpose {
	operation = strings.ToLower(operation)
	last := strings.TrimRight(operation, "/*")
	last = last[strings.LastIndexByte(last, '/')+1:]
	switch {
	case containsAny(operation, "/setup_intents", "/payment_methods", "/paymentmethods", "/vault/", "/catalogs/"):
		return Prepares
	case containsAny(last, "refund", "revers"):
		return Refunds
	case containsAny(last, "cancel", "void"):
		return Cancels
	case containsAny(last, "capture"):
		return Captures
	case containsAny(last, "confirm", "authoriz", "authoris", "execute", "details"):
		return Confirms
	case strings.Contains(operation, "/") && containsAny(last, "customers", "products", "prices", "plans", "tokens", "mandates"):
		return Prepares
	}
	return Pays
}

func containsAny(text string, parts ...string) bool {
	for _, part := range parts {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}
