package operations

import "context"

// Rule is a rule for calls that an earlier release did not have.
type Rule int

// The rules.
const (
	// SameCredentials refuses a retry under other credentials.
	SameCredentials Rule = iota
	// SameCalls refuses a retry that leaves out a call which has succeeded, and makes one that may stand for it.
	SameCalls
	// SameEndpoint refuses a retry that leaves out a call which may have taken effect, and makes any other with the same purpose.
	SameEndpoint
	// SameToken refuses a retry with another token, if the account of neither is known.
	SameToken
)

// IsStrict reports whether a rule is only for consumers that began after release e0af4f26. The others came with that release.
func (r Rule) IsStrict() bool { return r >= SameEndpoint }

// Waiver is the role of a ledger whose consumer may be exempt from rules.
type Waiver interface {
	// Waives reports whether the consumer is exempt from a rule that would apply now, and warns if so.
	Waives(ctx context.Context, rule Rule) (bool, error)
}
