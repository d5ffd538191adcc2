package store

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

// ProviderCalls is the role of a store that records provider keys and the outcomes of provider calls. It keeps a
// [provider.Entry] for each call of a generation, whose methods implement the rules. All methods are safe for
// concurrent use.
type ProviderCalls interface {
	// OpenCall records a call before it is made. It returns the key to send, or the error of [provider.Entry.Open].
	// It returns [dedup.ErrLeaseLost] unless the caller holds an unexpired lease.
	OpenCall(ctx context.Context, lease RecordLease, call provider.Call) (key string, err error)

	// CloseCall records a call's outcome, even if the lease was lost. It ignores [provider.Rejected] from a former
	// owner, which proves nothing about the calls of later owners.
	CloseCall(ctx context.Context, lease RecordLease, call provider.Call, outcome provider.Outcome) error

	// DismissCalls records that no call of the lease's generation had or will have an effect. who and why are
	// recorded as a resolution; see [Resolver]. It returns [dedup.ErrLeaseLost] unless the caller owns the record.
	DismissCalls(ctx context.Context, lease RecordLease, who, why string) error

	// Calls returns the calls of a claim, oldest first.
	Calls(ctx context.Context, id dedup.ClaimID) ([]MadeCall, error)
}

// MadeCall is a stored provider call.
type MadeCall struct {
	provider.Entry
	// Provider, Step and Operation are as in [provider.Call].
	Provider, Step, Operation string
	// Generation is the one that the call belongs to.
	Generation int
	// Times is how often it was opened.
	Times int
	// Reference identifies the payment in the provider's statements, if the handler sent it; see
	// [provider.Reference]. The calls of one step share it. It is the first reference that the call was opened with,
	// or else [MadeCall.DerivedReference].
	Reference string
	// Window and SuccessWindow come from the most recently opened [provider.Call], to the microsecond, and start at
	// FirstAt. Both are nil if the call was recorded by a release or schema that did not store them.
	Window, SuccessWindow *time.Duration
}

// DerivedReference recomputes the call's [provider.Reference] from the consumer's name and the record's key. It
// returns "" if they are invalid, or look like the digests of a withheld key; see [RecordClaim.KeptKey].
func (m MadeCall) DerivedReference(consumer string, key dedup.Key) string {
	if withheld(key) {
		return ""
	}
	intent := provider.Intent{Consumer: consumer, Key: key, Generation: m.Generation}
	reference, err := provider.DeriveKey(provider.ReferenceForm, nil, intent, m.Step, "reference")
	if err != nil {
		return ""
	}
	return reference
}

func withheld(key dedup.Key) bool { return isDigest(key.Scope) && isDigest(key.ID) }

// isDigest reports whether a text looks like a [dedup.Key.Digest].
func isDigest(text string) bool {
	return len(text) == 64 && strings.Trim(text, "0123456789abcdef") == ""
}
