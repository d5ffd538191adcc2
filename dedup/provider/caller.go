package provider

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/dedup"
)

// A provider knows a key only within an account, so a retry under other credentials may charge again. An OAuth token
// changes while its account stays, so it stands for the client to which it was issued.

// lasting matches credentials that don't expire: a password, or an API key of Stripe, Checkout.com, Mollie or GoCardless.
var lasting = regexp.MustCompile(`^(?i:basic) |^(?i:bearer )?(sk|rk|live|test|sandbox)_`)

// maxTokens is how many tokens are remembered at least.
const maxTokens = 4096

// tokens has the clients of the OAuth tokens that were fetched through a transport, by the tokens' digests.
type tokens struct {
	mu           sync.Mutex
	newer, older map[[sha256.Size]byte]string
}

// note reads the answer to a request for a token, and leaves it readable. See RFC 6749, sections 2.3.1 and 4.4.
func (t *tokens) note(req *http.Request, body []byte, answer *http.Response) {
	form, _ := url.ParseQuery(string(body)) // asksForToken has parsed it
	user, _, _ := req.BasicAuth()
	var issued struct {
		Token string `json:"access_token"`
	}
	if form.Get("grant_type") != "client_credentials" || json.Unmarshal(readAhead(answer), &issued) != nil || issued.Token == "" {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.newer == nil || len(t.newer) == maxTokens {
		t.newer, t.older = make(map[[sha256.Size]byte]string), t.newer
	}
	t.newer[sha256.Sum256([]byte(issued.Token))] = cmp.Or(user, form.Get("client_id"))
}

// ownerOf returns what lasts of the value of an Authorization header, or "" if that is unknown.
func (t *tokens) ownerOf(authorization string) string {
	if lasting.MatchString(authorization) {
		return authorization
	}
	_, token, _ := strings.Cut(authorization, " ")
	sum := sha256.Sum256([]byte(token))
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.newer[sum], t.older[sum])
}

// isForeign reports whether a request has a token that was fetched elsewhere.
func (t *tokens) isForeign(header http.Header) bool {
	authorization := headerOf(header, "Authorization")
	return authorization != "" && t.ownerOf(authorization) == ""
}

// caller is who makes a request. It is zero if the headers don't show that.
type caller struct{ who, key, merchant string }

func (t *tokens) callerOf(header http.Header) caller {
	return caller{t.ownerOf(headerOf(header, "Authorization")), headerOf(header, "X-API-Key"), merchantOf(headerOf(header, "PayPal-Auth-Assertion"))}
}

// among returns parameters with a digest of the caller, which is too short to confirm a guessed secret.
func (c caller) among(parameters map[string]dedup.Value) map[string]dedup.Value {
	sum := sha256.Sum256([]byte(dedup.JoinParts(c.who, c.key, c.merchant)))
	return with(parameters, "oncebox caller", dedup.Bytes(sum[:4]))
}

// others returns the caller with each other credential of its account, if its own is among them.
func (c caller) others(sameAccount []string) (all []caller) {
	for _, own := range sameAccount {
		for _, other := range sameAccount {
			if one := (caller{swapped(c.who, own, other), swapped(c.key, own, other), c.merchant}); one != c {
				all = append(all, one)
			}
		}
	}
	return all
}

// swapped returns the value of a header with another credential in the place of own.
func swapped(value, own, other string) string {
	scheme, encoded, _ := strings.Cut(value, " ")
	if text, err := base64.StdEncoding.DecodeString(encoded); err == nil && strings.EqualFold(scheme, "basic") {
		return scheme + " " + base64.StdEncoding.EncodeToString([]byte(strings.Replace(string(text), own, other, 1)))
	}
	return strings.Replace(value, own, other, 1)
}

// merchantOf returns the merchant for whom a platform calls PayPal. The assertion is a JWT, whose other claims may vary.
func merchantOf(assertion string) string {
	_, rest, _ := strings.Cut(assertion, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	var claims struct {
		Payer string `json:"payer_id"`
		Email string `json:"email"`
	}
	if text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(encoded, "=")); err != nil || json.Unmarshal(text, &claims) != nil {
		return assertion
	}
	return cmp.Or(claims.Payer, claims.Email, assertion)
}
