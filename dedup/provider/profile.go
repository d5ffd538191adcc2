package provider

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Fact is a provider's documented answer to a yes-or-no question. The zero Fact means undocumented, and the worse
// case is assumed.
type Fact string

// The facts.
const (
	Yes Fact = "yes"
	No  Fact = "no"
)

// Replay is how a provider answers a repeated call.
type Replay string

// The shapes of replay.
const (
	// OriginalAnswer: the first answer again.
	OriginalAnswer Replay = "original_answer"
	// CurrentState: the payment as it is now.
	CurrentState Replay = "current_state"
	// Conflict: an error that reports an earlier call. It may name the created resource, which can be fetched.
	Conflict Replay = "conflict"
	// NoReplay: the provider does not deduplicate.
	NoReplay Replay = "none"
)

// Repeat describes a call that the provider deduplicates, or that is idempotent by nature.
type Repeat struct {
	// Call is the method and path, with * for each variable segment: "POST /v1/payments/payment/*/execute". The
	// request's path may have an extra prefix. Without a [Transport], Call is matched against
	// [AttemptConfig.Operation]. Required.
	Call string
	// Reference is the dotted path of a string in the JSON body by which the provider deduplicates, instead of the
	// key. The call is then repeatable only if it has that string and goes through a [Transport]. Send the result of
	// [Reference] there: with another value, a reported duplicate may be another intent's call. Optional.
	Reference string
}

// fits reports whether the call is of this kind.
func (r Repeat) fits(call string) bool {
	method, path, _ := strings.Cut(call, " ")
	wantMethod, wantPath, _ := strings.Cut(r.Call, " ")
	parts, want := strings.Split(path, "/"), strings.Split(strings.TrimPrefix(wantPath, "/"), "/")
	return method == wantMethod && len(parts) >= len(want) &&
		slices.EqualFunc(parts[len(parts)-len(want):], want, func(part, want string) bool { return part == want || want == "*" && part != "" })
}

func (r Repeat) validate() error {
	if method, path, _ := strings.Cut(r.Call, " "); method == "" || !strings.HasPrefix(path, "/") {
		return errors.New(`Call: want a method and a path, such as "POST /payments/*/refunds"`)
	}
	return nil
}

// Profile describes one API of a provider. Start from a constructor such as [StripeV1], and override what differs for
// your account.
//
// With a profile of Stripe or PayPal, a call to another API of that provider is also bound by that API's profile, and
// by the shorter of the two windows. A call to a path of PayPal's that no profile describes is never repeated if it
// may have taken effect, unless Repeatable lists it.
type Profile struct {
	// Name identifies the provider in the ledger. After a rename, repeated calls count as new. Required, at most 64
	// bytes.
	Name string

	// Header is the request header that carries the key. Either it or Field is required.
	Header string
	// Field is the request body field that carries the key. The caller fills it in; see [Begin].
	Field string
	// Form is the key's format. Required.
	Form Form
	// MinBytes and MaxBytes bound the key. MaxBytes is required.
	MinBytes, MaxBytes int
	// Charset has all characters that a key may have. Defaults to visible ASCII.
	Charset string

	// Window is the minimum time for which the provider remembers a key. Use zero if unknown: a call that may have
	// taken effect is then never repeated.
	Window time.Duration
	// Margin is how long before the end of Window retries stop. It must cover a call's duration, including SDK
	// retries, and clock skew. Required with Window, and must be shorter.
	Margin time.Duration
	// RemembersErrors is whether the provider remembers the key of a call that ended in a server error or without an
	// answer. Unless Yes, such a call is never repeated: it may have taken effect, and a retry would count as new.
	RemembersErrors Fact
	// Repeatable lists the calls that the provider deduplicates. Any other call that may have taken effect is never
	// repeated. Defaults to all calls.
	Repeatable []Repeat
	// Unrepeatable lists calls whose key the provider ignores, in the format of [Repeat.Call]. They are never
	// repeated if they may have taken effect. Optional.
	Unrepeatable []string
	// Regional means that only the region that received a key knows it. The request's host then counts as a
	// parameter, so that a retry cannot go to another region.
	Regional bool

	// Replay is how a repeated call is answered. Required.
	Replay Replay
	// ReplayHeader is a response header that is present only on replays. Optional.
	ReplayHeader string
	// KeepsFailures is whether definitive failures are replayed too. If Yes, a Mismatch that follows only refusals
	// counts as Failed: the provider stored one of them, and only a new key can succeed.
	KeepsFailures Fact
	// ComparesParameters is whether the provider refuses a known key with other parameters. If not, it silently
	// replays the first answer, and only the ledger detects the difference.
	ComparesParameters Fact
	// Signs classify answers whose status alone is ambiguous. The first match wins.
	Signs []Sign
	// ErrorSigns classify errors that no Sign matches, and can test headers. The first match wins.
	ErrorSigns []ErrorSign
	// Recall is how a [Transport] fetches the first answer from a provider that refuses repeats. Optional.
	Recall *Recall

	// Decline describes in prose how the provider reports a declined payment. With a 2xx status the handler
	// must read the answer, and the call is Completed unless one of the Signs says otherwise. Optional.
	Decline string
	// Find describes in prose how to look up a payment with an unknown outcome. Errors that call for a lookup include
	// it. Optional.
	Find string

	// Source is where these facts come from. SourceDate is when it was published, or else read: year, month and
	// optionally day. Required.
	Source, SourceDate string

	// builtIn is the name that the constructor gave, for providers with several APIs. It outlasts a change of Name.
	builtIn string
}

// Validate reports every field that is missing or wrong, each by its name.
func (p Profile) Validate() error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if err := checkText("Name", p.Name, 64); err != nil {
		wrong = append(wrong, err)
	}
	if (p.Header == "") == (p.Field == "") {
		refuse("Header, Field: set one of them; it carries the key")
	}
	if p.Form != UUIDForm && p.Form != ReferenceForm {
		refuse("Form: use UUIDForm or ReferenceForm")
	} else if err := p.checkKey(sample(p.Form)); err != nil {
		refuse("Form: %s does not fit: %w", p.Form, err)
	}
	if p.Window < 0 {
		refuse("Window: %v is negative", p.Window)
	}
	if p.Margin < 0 || p.Window > 0 && (p.Margin == 0 || p.Margin >= p.Window) {
		refuse("Margin: %v is not between zero and Window %v", p.Margin, p.Window)
	}
	switch p.Replay {
	case OriginalAnswer, CurrentState, Conflict, NoReplay:
	default:
		refuse("Replay: use OriginalAnswer, CurrentState, Conflict or NoReplay")
	}
	for name, fact := range map[string]Fact{
		"KeepsFailures": p.KeepsFailures, "ComparesParameters": p.ComparesParameters, "RemembersErrors": p.RemembersErrors,
	} {
		if fact != "" && fact != Yes && fact != No {
			refuse("%s: use Yes, No or nothing", name)
		}
	}
	for i, call := range p.Repeatable {
		if err := call.validate(); err != nil {
			refuse("Repeatable[%d].%w", i, err)
		}
	}
	for i, call := range p.Unrepeatable {
		if err := (Repeat{Call: call}).validate(); err != nil {
			refuse("Unrepeatable[%d]: %w", i, err)
		}
	}
	for i, sign := range p.ErrorSigns {
		if err := sign.validate(); err != nil {
			refuse("ErrorSigns[%d].%w", i, err)
		}
	}
	if err := p.Recall.validate(); err != nil {
		refuse("Recall: %w", err)
	}
	for i, sign := range p.Signs {
		if err := sign.validate(); err != nil {
			refuse("Signs[%d].%w", i, err)
		}
	}
	if p.Source == "" || p.SourceDate == "" {
		refuse("Source, SourceDate: missing; facts about providers grow old")
	}
	return errors.Join(wrong...)
}

// repeatable reports whether the provider deduplicates the call, and returns the string in the body that it uses
// instead of the key, if any.
func (p Profile) repeatable(call string, body []byte) (repeatable bool, reference string) {
	if slices.ContainsFunc(p.Unrepeatable, func(one string) bool { return Repeat{Call: one}.fits(call) }) {
		return false, ""
	}
	if len(p.Repeatable) == 0 {
		return true, ""
	}
	at := slices.IndexFunc(p.Repeatable, func(one Repeat) bool { return one.fits(call) })
	if at < 0 || p.Repeatable[at].Reference == "" {
		return at >= 0, ""
	}
	var document any
	_ = readJSON(body, &document) // else there is no text
	for _, name := range strings.Split(p.Repeatable[at].Reference, ".") {
		members, _ := document.(map[string]any)
		document = members[name]
	}
	reference, _ = document.(string)
	return reference != "", reference
}

// windows returns how long after the first try a call may be repeated if its outcome is unknown, and if it succeeded.
func (p Profile) windows(repeatable bool) (unknown, success time.Duration) {
	if !repeatable || p.Replay == NoReplay {
		return 0, 0
	}
	success = max(p.Window-p.Margin, 0)
	if p.RemembersErrors == Yes {
		unknown = success
	}
	return unknown, success
}

// withFind adds to an error how to find the payment.
func (p Profile) withFind(err error) error {
	if p.Find == "" {
		return err
	}
	return fmt.Errorf("%w (%s)", err, p.Find)
}

func sample(form Form) string {
	if form == ReferenceForm {
		return reference([32]byte{})
	}
	return shapedUUID([32]byte{})
}

// checkKey refuses a key that the provider would refuse, or that breaks out of its header. The
// error does not show it.
func (p Profile) checkKey(key string) error {
	if len(key) < p.MinBytes || len(key) > p.MaxBytes {
		return fmt.Errorf("key has %d bytes, not from %d to %d", len(key), p.MinBytes, p.MaxBytes)
	}
	for _, r := range key {
		if r <= ' ' || r > '~' || p.Charset != "" && !strings.ContainsRune(p.Charset, r) {
			return errors.New("key has a character that is not allowed")
		}
	}
	return nil
}
