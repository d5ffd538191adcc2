package provider

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncebox/oncebox/internal/text/mask"
)

// ErrWindowOver means that an earlier call took effect, or may have, and that the provider may
// have forgotten it: calling again may charge again, so no call was made. Ask the provider what
// became of the first one, then settle the claim.
var ErrWindowOver = errors.New("provider may have forgotten an earlier call, and calling again may repeat its effect; ask it what happened")

// ErrParametersDiffer means that a call was made before with other parameters or credentials, so no call was
// made. Name the calls by [WithStep] only if they are two: each step has its own key, so a retry would charge again. Else
// leave out of the parameters what changes between tries, or list a rotated key in [TransportConfig.SameAccount].
var ErrParametersDiffer = errors.New("call was made before with other parameters or credentials, so it is not sent; " +
	"name different calls by WithStep once no retry is open, since a retry under a new step takes effect again")

// retryError is an [ErrParametersDiffer] for a retry, which must not get a step of its own.
type retryError string

func (e retryError) Error() string { return string(e) }
func (retryError) Unwrap() error   { return ErrParametersDiffer }

// One digest stands for both parameters and credentials, so it is unknown which of them differ.
const (
	errOtherCredentials retryError = "call was made before with other parameters or credentials, so its retry is not sent; " +
		"if a key of the same account was rotated, list the old and the new one in TransportConfig.SameAccount"
	errOtherToken retryError = "call was made before with other parameters or another token, whose account is unknown, so its retry is not sent; " +
		"fetch tokens through the transport, or name the account in TransportConfig.Parameters"
	errOtherParameters retryError = "call was made before with other parameters or credentials, so its retry is not sent; " +
		"make the same call, or leave out of Parameters what varies between tries"
)

// Ledger durably records provider keys and calls alongside the intent's record. A Rejected call counts as never made.
// Implementations must be safe for concurrent use.
type Ledger interface {
	// Open durably records a call before it is made. It returns the key stored on the first try of this generation,
	// which overrides the derived key because the secret may have changed. Errors are [ErrWindowOver],
	// [ErrParametersDiffer] or the store's own, such as dedup.ErrLeaseLost; the call is then not made.
	Open(ctx context.Context, call Call) (key string, err error)
	// Close records the call's outcome. A call that is never closed has an unknown outcome.
	Close(ctx context.Context, call Call, outcome Outcome) error
}

// History is a [Ledger] whose entries can be read. Without it, a Mismatch is never recognised as a failure; see
// [Profile.KeepsFailures].
type History interface {
	// Entry returns the call's entry in this generation, or the zero Entry.
	Entry(ctx context.Context, call Call) (Entry, error)
}

// Inventory is a [Ledger] that can list its entries. Without it, a [Transport] does not detect that an id without a
// digit in a request's path differs from that of an earlier run.
type Inventory interface {
	// Entries returns the entries of a provider's calls in one step of this generation, by operation.
	Entries(ctx context.Context, provider, step string) (map[string]Entry, error)
}

// Call describes a provider call to a ledger. Provider, Step and Operation identify it within a generation, and are
// the only fields that formatting prints.
type Call struct {
	// Provider is the profile's name.
	Provider string
	// Step is the name from [WithStep], or empty. At most 128 bytes.
	Step string
	// Operation names what is done, such as "POST /*/charges". At most 255 bytes.
	Operation string
	// Key is the derived key. At most 64 bytes.
	Key string
	// Parameters is the digest of what must not differ between tries.
	Parameters [32]byte
	// Window is how long after the first try a call that took effect, or may have, can be repeated: the provider
	// window less a margin. Zero means never.
	Window time.Duration
	// SuccessWindow replaces Window if it is longer and the call is known to have taken effect. Some providers
	// remember only successes.
	SuccessWindow time.Duration
	// Reference is the result of [Reference] for the call's step. It identifies the payment in the provider's
	// statements, if the handler sent it. At most 64 bytes. Optional.
	Reference string
	// Amount is the one from [WithAmount]. Optional.
	Amount Amount
}

// Validate reports every invalid field, without the text that it holds.
func (c Call) Validate() error {
	var wrong []error
	for field, text := range map[string]string{"Provider": c.Provider, "Step": c.Step, "Operation": c.Operation, "Key": c.Key, "Reference": c.Reference} {
		if len(text) > maxCallBytes || !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			wrong = append(wrong, fmt.Errorf("%s: %d bytes, want up to %d of UTF-8", field, len(text), maxCallBytes))
		}
	}
	if c.Provider == "" || c.Key == "" {
		wrong = append(wrong, errors.New("Provider, Key: one is empty"))
	}
	if c.Window < 0 || c.SuccessWindow < 0 {
		wrong = append(wrong, fmt.Errorf("Window, SuccessWindow: %v or %v is negative", c.Window, c.SuccessWindow))
	}
	if c.Amount != (Amount{}) {
		wrong = append(wrong, c.Amount.validate())
	}
	return errors.Join(wrong...)
}

// WindowAfter returns how long after the first try the call may be repeated, given the outcome so far.
func (c Call) WindowAfter(fate Outcome) time.Duration {
	if fate.tookEffect() {
		return max(c.Window, c.SuccessWindow)
	}
	return c.Window
}

// maxCallBytes bounds each text of a call.
const maxCallBytes = 255

// String returns the call's provider, step and operation, in which addresses are masked.
func (c Call) String() string {
	if c.Step == "" {
		return fmt.Sprintf("%s: %s", c.Provider, mask.Addresses(c.Operation))
	}
	return fmt.Sprintf("%s: %s: %s", c.Provider, c.Step, mask.Addresses(c.Operation))
}

// Format prints the result of String for every verb.
func (c Call) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(c.String())) }

// LogValue returns the result of String.
func (c Call) LogValue() slog.Value { return slog.StringValue(c.String()) }
