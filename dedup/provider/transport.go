package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// defaultMaxRequestBytes is ample for a payment request. Uploads may need more.
const defaultMaxRequestBytes = 1 << 20

// TransportConfig is the configuration of a transport. The zero value works.
type TransportConfig struct {
	// Base sends the requests. Sign them here, so that the signature covers the key. Defaults to
	// http.DefaultTransport. A refused connection is known to have had no effect, also behind a wrapper such as otelhttp. The
	// exceptions are a wrapper that reads the body before it is sent, and a wrapped request without a body: their outcome is
	// unknown. So put a wrapper that logs around this transport.
	Base http.RoundTripper
	// Secret makes keys unguessable; at least 16 bytes. Changing it does not affect stored keys. Optional.
	Secret []byte
	// Operation names what a request does, the same on every run. Defaults to method and path,
	// with * for each part of the path that has a digit. With the default, a retry that has another id in its
	// path fails with [ErrParametersDiffer].
	Operation func(req *http.Request) string
	// Parameters returns the values that must be equal on every try. Use body, since req.Body is already consumed.
	// Defaults to method, path, query and body, ignoring the order of JSON members and form fields. Set it if the SDK
	// sends times, its own version, or values that could be guessed from a digest. The account that a request names
	// is always compared, as are its credentials, except for a token that the transport has not seen issued. Such a
	// token is compared itself unless Parameters is set, which should then name the account.
	Parameters func(req *http.Request, body []byte) (map[string]dedup.Value, error)
	// SameAccount lists API keys, passwords or OAuth client IDs that belong to one account. A call that was made with one of
	// them may be retried with another, so list the old and the new key when you rotate. Don't list keys of different
	// accounts: a retry would charge again. Empty entries are ignored. Optional.
	SameAccount []string
	// Harmless reports whether a request has no effect despite its method, such as a search by POST. Such requests
	// pass through unchanged, as GET, HEAD, OPTIONS, TRACE and OAuth token requests always do. Optional.
	Harmless func(req *http.Request) bool
	// MaxRequestBytes bounds a request's body, which is held in memory. Defaults to 1 MiB.
	MaxRequestBytes int64
}

func (c TransportConfig) withDefaults() TransportConfig {
	if c.Base == nil {
		c.Base = http.DefaultTransport
	}
	if c.Operation == nil {
		c.Operation = operationOf
	}
	if c.Parameters == nil {
		c.Parameters = parametersOf
	}
	c.SameAccount = slices.DeleteFunc(slices.Clone(c.SameAccount), func(one string) bool { return one == "" })
	if c.Harmless == nil {
		c.Harmless = func(*http.Request) bool { return false }
	}
	if c.MaxRequestBytes == 0 {
		c.MaxRequestBytes = defaultMaxRequestBytes
	}
	return c
}

// Transport is an http.RoundTripper that sets the provider key on each request with an effect, replacing any key from
// the SDK, and records the outcome. Use it in the http.Client of the provider's SDK. It is safe for concurrent use.
//
// In observe mode, a request keeps its own key; see [Intent.Observed].
//
// net/http sends a request with an Idempotency-Key again when a reused connection breaks, and the first request may
// have charged. So a refusal counts as Rejected only if a single request was sent, and a connection error only if no
// connection was made. If the provider may have forgotten the first request, the Transport blocks the second. It can't
// block a request without a body that goes through your own [TransportConfig.Base].
type Transport struct {
	profile Profile
	config  TransportConfig
	// strict means that the whole request is compared, so that each try has the same reference.
	strict bool
	// byPath means that operations are named after their paths.
	byPath bool
	tokens *tokens
}

var _ http.RoundTripper = (*Transport)(nil)

// NewTransport returns a transport for a provider that takes its key in a header. The error names every invalid
// field.
func NewTransport(profile Profile, config TransportConfig) (*Transport, error) {
	wrong := []error{profile.Validate(), checkSecret(config.Secret)}
	if profile.Header == "" {
		wrong = append(wrong, errors.New("Header: missing; this provider takes the key in the body, so use Begin"))
	}
	if config.MaxRequestBytes < 0 {
		wrong = append(wrong, fmt.Errorf("MaxRequestBytes: %d is negative", config.MaxRequestBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("new transport: %w", err)
	}
	return &Transport{
		profile: profile, config: config.withDefaults(), strict: config.Parameters == nil, byPath: config.Operation == nil, tokens: new(tokens),
	}, nil
}

// Format prints only the provider's name, for every verb, because the configuration holds a secret.
func (t *Transport) Format(f fmt.State, _ rune) {
	_, _ = fmt.Fprintf(f, "transport to %s", t.profile.Name)
}

// RoundTrip sends the request. It fails without sending anything with [ErrNoIntent] outside a handler, or with an
// error of [Ledger]. http.Client wraps these errors. If an SDK drops the ledger's error, [Mark] restores it.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if !hasEffect(req.Method) || t.config.Harmless(req) {
		return t.config.Base.RoundTrip(req)
	}
	body, err := takeBody(req, t.config.MaxRequestBytes)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", t.profile.Name, err)
	}
	sent := copyRequest(req, body)
	if asksForToken(req, body) {
		answer, err := t.config.Base.RoundTrip(sent)
		if err == nil {
			t.tokens.note(req, body, answer)
		}
		return answer, err
	}
	own, _ := Reference(req.Context()) // without an intent there is no call
	holds := t.profile.rulesFor(req.Method+" "+req.URL.EscapedPath(), body)
	foreign := holds.reference != "" && holds.reference != own
	attempt, err := t.begin(req, body, holds.Profile, holds.repeatable && (t.strict || !foreign))
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", t.profile.Name, err)
	}
	if found, _ := runFrom(req.Context()); found.intent.Observed {
		attempt.key = cmp.Or(headerOf(req.Header, t.profile.Header), attempt.key)
	}
	dropHeaders(sent.Header, t.profile.Header)
	sent.Header.Set(t.profile.Header, attempt.Key())
	return t.send(req.Context(), sent, holds.Profile, attempt, foreign)
}

func (t *Transport) begin(req *http.Request, body []byte, profile Profile, repeatable bool) (*Attempt, error) {
	parameters, err := t.config.Parameters(req, body)
	if err != nil {
		return nil, fmt.Errorf("Parameters: %w", err)
	}
	if profile.Regional {
		parameters = with(parameters, "host", dedup.String(req.URL.Host))
	}
	call := opening{
		AttemptConfig: AttemptConfig{Operation: t.config.Operation(req), Parameters: parameters, Secret: t.config.Secret},
		repeatable:    repeatable, byPath: t.byPath,
	}
	// Invariant: the account counts even if no header names one. Otherwise such a call would look like one of a
	// release that did not compare accounts, and its retry could go to any account.
	if headers := familyOf(profile.builtIn).accounts; len(headers) > 0 && len(parameters) > 0 {
		call.former, call.Parameters = parameters, with(parameters, "oncebox account", headerValues(req.Header, headers))
	}
	if len(parameters) > 0 {
		call.caller, call.sameAccount = t.tokens.callerOf(req.Header), t.config.SameAccount
	}
	if t.strict && t.tokens.isForeign(req.Header) { // otherwise the program says what is compared
		call.token = headerOf(req.Header, "Authorization")
	}
	return begin(req.Context(), profile, call)
}

// with returns a copy of parameters that has one more.
func with(parameters map[string]dedup.Value, name string, value dedup.Value) map[string]dedup.Value {
	all := map[string]dedup.Value{}
	maps.Copy(all, parameters)
	all[name] = value
	return all
}

// send makes the request and records the outcome. If recording fails, the answer is still returned: the ledger keeps
// the outcome as unknown, for the next run to resolve. foreign means that the provider may know the reference from
// another intent's call.
func (t *Transport) send(ctx context.Context, call *http.Request, profile Profile, attempt *Attempt, foreign bool) (*http.Response, error) {
	sent, seen := watch(call, t.config.Base)
	if attempt.once {
		seen.sendOnce(sent)
	}
	answer, err := t.config.Base.RoundTrip(sent)
	if err != nil {
		outcome := Unknown
		if !seen.left() {
			outcome = Rejected
		}
		_ = attempt.End(ctx, outcome)
		return answer, err
	}
	outcome, final := profile.classify(answer.StatusCode, answer.Header, profile.peek(answer))
	outcome = seen.outcome(outcome, attempt.once)
	isReplay := outcome == Replayed || outcome == Mismatch || profile.ReplayHeader != "" && answer.Header.Get(profile.ReplayHeader) != ""
	if profile.Recall != nil && answer.StatusCode == http.StatusConflict && !outcome.Settled() {
		readAhead(answer) // which frees its connection: there may be no other
		if first := t.recall(call, attempt.Key()); first != nil {
			_ = answer.Body.Close()
			answer, outcome = first, replayed(profile.Classify(first.StatusCode, first.Header, profile.peek(first)))
			final, isReplay = outcome == Unknown, true
		}
	}
	if outcome == Replayed && foreign {
		outcome, isReplay = Unknown, false
	}
	said := reply{outcome: outcome, delay: retryAfter(answer.Header), knewKey: isReplay && seen.written.Load() <= 1}
	if final {
		said.cause = profile.withFind(ErrFinalError)
	}
	if err := attempt.end(ctx, said); errors.Is(err, errKnownKey) {
		_ = answer.Body.Close()
		return nil, err
	}
	if outcome.tookEffect() && answer.Body != nil {
		answer.Body = answerBody{answer.Body, attempt}
	}
	return answer, nil
}

// retryAfter is the delay in seconds that an answer asks for, else zero.
func retryAfter(header http.Header) time.Duration {
	seconds, err := strconv.ParseUint(header.Get("Retry-After"), 10, 31)
	if err != nil {
		return 0
	}
	return time.Duration(seconds) * time.Second
}
