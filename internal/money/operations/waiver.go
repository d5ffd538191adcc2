package operations

import "context"

// Rule is a rule for calls that release a31056e4 did not have.
type Rule int

// The rules.
const (
	// SameCredentials refuses a retry under other credentials.
	SameCredentials Rule = iota
	// SameCalls refuses a retry that leaves out a call which has succeeded, and makes one that may stand for it.
	SameCalls
)

// Waiver is the role of a ledger whose consumer may be exempt from rules.
type Waiver interface {
	// Waives reports whether the consumer is exempt from a rule that would apply now, and warns if so.
	Waives(ctx context.Context, rule Rule) (bool, error)
}
