package webhook

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// PubSub returns the Sender for an authenticated Google Cloud Pub/Sub push subscription. audience is the
// subscription's audience, by default its full push URL. accounts are the email addresses of the service accounts
// that may push; they are needed because any account can get a Google token for any audience. client fetches
// Google's keys from www.googleapis.com; nil means a default client.
//
// The payload is the unchanged body, with the data in Base64 at message.data. A subscription that unwraps payloads
// must write metadata; its attributes are not stored. A message can be redelivered for as long as its topic keeps
// it, 31 days at most. The token does not cover the body.
func PubSub(audience string, accounts []string, client *http.Client) Sender {
	keys := &keySet{from: newFetcher(client), address: "https://www.googleapis.com/oauth2/v3/certs"}
	return Sender{
		Name: "pubsub", Signature: googleToken{audience, accounts, keys}, Events: ReaderFunc(readPubSub),
		Resends: 31 * day, MaxBodyBytes: 15 << 20, // 10 MB in Base64, and the attributes
	}
}

// readPubSub adds the subscription to the id, which is unique in its topic only.
func readPubSub(r *Request) ([]Event, error) {
	if id := (Place{Header: "X-Goog-Pubsub-Message-Id"}); r.Header.Get(id.Header) != "" {
		return OneEvent{ID: []Place{{Header: "X-Goog-Pubsub-Subscription-Name"}, id}, AnyBody: true}.Read(r)
	}
	events, err := OneEvent{ID: []Place{{Field: "subscription"}, {Field: "message.messageId"}}}.Read(r)
	if err != nil {
		return nil, fmt.Errorf("%w; a subscription that unwraps payloads must write metadata", err)
	}
	return events, nil
}

// googleToken verifies an ID token of OpenID Connect that Google has issued.
type googleToken struct {
	audience string
	accounts []string
	keys     *keySet
}

func (g googleToken) check() error {
	var wrong []error
	if g.audience == "" {
		wrong = append(wrong, errors.New("audience is empty"))
	}
	if len(g.accounts) == 0 || slices.Contains(g.accounts, "") {
		wrong = append(wrong, errors.New("no service account is given, or an empty one"))
	}
	return errors.Join(wrong...)
}

// Verify accepts only RS256, so that a token cannot choose the algorithm.
func (g googleToken) Verify(ctx context.Context, r *Request) error {
	parts := strings.SplitN(bearerToken(r.Header.Get("Authorization")), ".", 3)
	var header struct{ Alg, Kid string }
	if len(parts) != 3 || !decodeSegment(parts[0], &header) || header.Alg != "RS256" {
		return fmt.Errorf("%w: no token of Google's; is authentication on for the subscription?", ErrSignature)
	}
	key, err := g.keys.key(ctx, header.Kid, r.At)
	if err != nil {
		return err
	}
	signature, err := base64.RawURLEncoding.DecodeString(parts[2])
	sum := sha256.Sum256([]byte(parts[0] + "." + parts[1]))
	if err != nil || rsa.VerifyPKCS1v15(key, crypto.SHA256, sum[:], signature) != nil {
		return ErrSignature
	}
	return g.verifyClaims(parts[1], r.At)
}

func (g googleToken) verifyClaims(segment string, now time.Time) error {
	var claims struct {
		Iss, Aud, Email string
		Verified        bool `json:"email_verified"`
		Iat, Exp        int64
	}
	switch {
	case !decodeSegment(segment, &claims), strings.TrimPrefix(claims.Iss, "https://") != "accounts.google.com":
		return ErrSignature
	case claims.Aud != g.audience:
		return fmt.Errorf("%w: token is for another audience", ErrSignature)
	case !claims.Verified || !slices.Contains(g.accounts, claims.Email):
		return fmt.Errorf("%w: token is of another service account", ErrSignature)
	case now.Sub(time.Unix(claims.Exp, 0)) > Tolerance, time.Unix(claims.Iat, 0).Sub(now) > Tolerance:
		return fmt.Errorf("%w: token is not valid now", ErrSignature)
	}
	return nil
}

func decodeSegment(segment string, into any) bool {
	decoded, err := base64.RawURLEncoding.DecodeString(segment)
	return err == nil && json.Unmarshal(decoded, into) == nil
}
