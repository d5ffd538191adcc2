package webhook

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"log/slog"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Tolerance is how far a signed timestamp may differ from the current time. It is the value that senders recommend,
// and allows for clock skew.
const Tolerance = 5 * time.Minute

// HMAC verifies requests that are signed with a shared secret, the scheme that most senders use.
type HMAC struct {
	// Secrets are the accepted signing secrets. Required.
	Secrets Secrets
	// Header names the header with the signature, or with several separated by spaces or commas. The header may be
	// repeated. Required.
	Header string
	// Prefix precedes each signature, such as "sha256=". Defaults to none.
	Prefix string
	// Base64 selects Base64 as the encoding of signatures. Defaults to hexadecimal.
	Base64 bool
	// Hash is the hash function. Defaults to SHA-256.
	Hash func() hash.Hash
	// Signed is the template of the signed text, such as "{time}.{body}". {body} stands for the raw body and {time}
	// for the value of TimeHeader. Defaults to "{body}".
	Signed string
	// TimeHeader names the header with the signing time, in Unix seconds. Requests older than MaxAge are refused.
	// Required if Signed contains {time}, and not allowed otherwise: an unsigned time proves nothing.
	TimeHeader string
	// Milliseconds selects milliseconds as the unit of TimeHeader. Defaults to seconds.
	Milliseconds bool
	// MaxAge is how long a timestamped signature is valid. Unless the sender re-signs each retry, it must cover the
	// sender's retry period. Defaults to [Tolerance].
	MaxAge time.Duration
}

const (
	bodyMark = "{body}"
	timeMark = "{time}"
)

func (h HMAC) check() error {
	wrong := []error{h.Secrets.check()}
	if h.Header == "" {
		wrong = append(wrong, errors.New("Header: is empty"))
	}
	if h.Signed != "" && strings.Count(h.Signed, bodyMark) != 1 {
		wrong = append(wrong, fmt.Errorf("Signed: does not have %s once", bodyMark))
	}
	if strings.Contains(h.Signed, timeMark) != (h.TimeHeader != "") {
		wrong = append(wrong, fmt.Errorf("TimeHeader: goes with %s in Signed, and only with it", timeMark))
	}
	if h.TimeHeader == "" && (h.Milliseconds || h.MaxAge != 0) {
		wrong = append(wrong, errors.New("TimeHeader: missing; Milliseconds and MaxAge are about it"))
	}
	if h.MaxAge < 0 {
		wrong = append(wrong, fmt.Errorf("MaxAge: %v is negative", h.MaxAge))
	}
	return errors.Join(wrong...)
}

// Verify checks the signature, and the timestamp if one is signed.
func (h HMAC) Verify(_ context.Context, r *Request) error {
	algorithm, signed := h.Hash, h.Signed
	if algorithm == nil {
		algorithm = sha256.New
	}
	if signed == "" {
		signed = bodyMark
	}
	at := ""
	if h.TimeHeader != "" {
		if at = r.Header.Get(h.TimeHeader); !h.fresh(at, r.At) {
			return ErrSignature
		}
	}
	before, after, _ := strings.Cut(signed, bodyMark)
	before, after = strings.ReplaceAll(before, timeMark, at), strings.ReplaceAll(after, timeMark, at)
	if !h.Secrets.signed(algorithm, h.signatures(r), []byte(before), r.Body, []byte(after)) {
		return ErrSignature
	}
	return nil
}

func (h HMAC) signatures(r *Request) (found [][]byte) {
	decode := hex.DecodeString
	if h.Base64 {
		decode = base64.StdEncoding.DecodeString
	}
	all := strings.Join(r.Header.Values(h.Header), ",")
	for _, text := range strings.FieldsFunc(all, func(c rune) bool { return c == ' ' || c == ',' }) {
		if text, ok := strings.CutPrefix(text, h.Prefix); ok {
			if signature, err := decode(text); err == nil {
				found = append(found, signature)
			}
		}
	}
	return found
}

// fresh reports whether a time of signing is neither too old nor in the future.
func (h HMAC) fresh(signed string, now time.Time) bool {
	count, err := strconv.ParseInt(signed, 10, 64)
	at := time.Unix(count, 0)
	if h.Milliseconds {
		at = time.UnixMilli(count)
	}
	age := now.Sub(at)
	return err == nil && -Tolerance <= age && age <= cmp.Or(h.MaxAge, Tolerance)
}

// isNow reports whether a time in seconds since 1970 is within the tolerance.
func isNow(seconds string, now time.Time) bool { return HMAC{}.fresh(seconds, now) }

// Token verifies unsigned requests that carry a shared secret. An attacker who reads one request can forge others.
type Token struct {
	// Header names the header with the secret, such as "Authorization" or "X-Api-Key". Required unless Query is
	// set.
	Header string
	// Values are the accepted values, each in full, such as "Bearer …". Required.
	Values Secrets
	// Query is the parameter of the URL that holds the secret instead of a header. URLs end up in
	// the logs of proxies. Defaults to none.
	Query string
}

func (t Token) check() error {
	wrong := []error{t.Values.check()}
	if t.Header == "" && t.Query == "" {
		wrong = append(wrong, errors.New("Header: is empty"))
	}
	if t.Header != "" && t.Query != "" {
		wrong = append(wrong, errors.New("Query: is set beside Header; for either of them, use AnyOf"))
	}
	return errors.Join(wrong...)
}

// Verify compares the header or query parameter with Values.
func (t Token) Verify(_ context.Context, r *Request) error {
	if given, _ := (Place{Header: t.Header, Query: t.Query}).find(r); !t.Values.has(given) {
		return ErrSignature
	}
	return nil
}

// bearerToken is the token in a value of the header Authorization; empty for other schemes.
func bearerToken(value string) string {
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}

// AnyOf is a [Verifier] that accepts a request if any of its elements does. Use it for a sender that signs in two
// ways, or for several webhooks at one URL. It must not be empty.
type AnyOf []Verifier

func (a AnyOf) check() error {
	if len(a) == 0 {
		return errors.New("no verifier is given")
	}
	for n, one := range a {
		if err := checkPart(fmt.Sprintf("verifier %d of %d", n+1, len(a)), one); err != nil {
			return err
		}
	}
	return nil
}

// Verify calls the verifiers in order. It returns [ErrSignature] only if all of them do. If none accepts the
// request and one has another error, it returns that error, so that the sender retries.
func (a AnyOf) Verify(ctx context.Context, r *Request) error {
	refused := ErrSignature
	for _, one := range a {
		err := one.Verify(ctx, r)
		if err == nil {
			return nil
		}
		if errors.Is(refused, ErrSignature) {
			refused = err
		}
	}
	return refused
}

// Secrets lists the secrets that a sender may use. Any of them is accepted, so list both during a rotation.
// White space around a secret and a byte order mark, as from a file, do no harm. Formatting a Secrets prints only their number.
type Secrets []string

// String returns the number of secrets, such as "2 secrets".
func (s Secrets) String() string { return fmt.Sprintf("%d secrets", len(s)) }

// Format prints [Secrets.String] for every verb.
func (s Secrets) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(s.String())) }

// LogValue returns [Secrets.String] for log/slog.
func (s Secrets) LogValue() slog.Value { return slog.StringValue(s.String()) }

// MarshalText returns [Secrets.String], so the secrets cannot be recovered from it.
func (s Secrets) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// check refuses an empty secret, with which anyone could sign.
func (s Secrets) check() error {
	if len(s) == 0 {
		return errors.New("no secret is given")
	}
	for i, secret := range s {
		switch {
		case trimmed(secret) == "":
			return fmt.Errorf("secret %d of %d is empty", i+1, len(s))
		case strings.HasPrefix(secret, "\xff\xfe") && strings.HasSuffix(secret, "\x00"):
			return fmt.Errorf("secret %d of %d is in UTF-16: save it as UTF-8", i+1, len(s))
		}
	}
	return nil
}

// has reports whether text is one of the secrets. It compares digests, so that timing does not reveal a length.
func (s Secrets) has(text string) bool {
	given := sha256.Sum256([]byte(text))
	found := 0
	for _, secret := range s.forms() {
		valid := sha256.Sum256([]byte(secret))
		found |= subtle.ConstantTimeCompare(given[:], valid[:])
	}
	return found == 1
}

// signed reports whether any signature is valid for the concatenated parts of text. Its running time does not
// depend on which one matches.
func (s Secrets) signed(algorithm func() hash.Hash, signatures [][]byte, text ...[]byte) bool {
	found := false
	for _, secret := range s.forms() {
		mac := hmac.New(algorithm, []byte(secret))
		for _, part := range text {
			mac.Write(part)
		}
		sum := mac.Sum(nil)
		for _, signature := range signatures {
			found = hmac.Equal(sum, signature) || found
		}
	}
	return found
}

// address is the endpoint's URL, for senders that sign it. Behind a proxy it cannot be derived from the request.
type address struct {
	scheme, host, path string
	user               *url.Userinfo
}

// newAddress parses a URL as configured at the sender. It drops the fragment, which is never sent, and the query,
// which comes from each request. The path is kept verbatim.
func newAddress(written string) address {
	written, _, _ = strings.Cut(written, "#")
	written, _, _ = strings.Cut(written, "?")
	parsed, err := url.Parse(written)
	if err != nil {
		return address{}
	}
	made := address{scheme: parsed.Scheme, host: parsed.Host, user: parsed.User}
	if parts := strings.SplitN(written, "/", 4); len(parts) == 4 {
		made.path = "/" + parts[3]
	}
	return made
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

func (a address) check() error {
	if a.host == "" || defaultPorts[a.scheme] == "" {
		return errors.New("address is not a whole one, such as https://example.com/hook")
	}
	return nil
}

// with is the URL of a request with this query.
func (a address) with(query string) string {
	whole := (&url.URL{Scheme: a.scheme, User: a.user, Host: a.host}).String() + a.path
	if query != "" {
		whole += "?" + query
	}
	return whole
}

// Format shows the host, and no password.
func (a address) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, a.host) }

// asSent is the address as a request has it: without a user, and with a path.
func (a address) asSent() address {
	a.user, a.path = nil, cmp.Or(a.path, "/")
	return a
}

// otherPort is the address without its port, or with the default one if it has none.
func (a address) otherPort() address {
	if port := (&url.URL{Host: a.host}).Port(); port != "" {
		a.host = strings.TrimSuffix(a.host, ":"+port)
	} else {
		a.host += ":" + defaultPorts[a.scheme]
	}
	return a
}
