package webhook

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// Stripe returns the Sender for a Stripe endpoint with the given signing secrets ("whsec_…"). The scope is the
// event's account, which keeps connected accounts separate, or else the context that version 2 events have instead.
// Stripe retries for 3 days, and allows manual resends for 30.
func Stripe(secrets ...string) Sender {
	return Sender{
		Name:      "stripe",
		Signature: stripeSignature{secrets},
		Events:    ReaderFunc(readStripe),
		Resends:   30 * day,
	}
}

func readStripe(r *Request) ([]Event, error) {
	events, err := OneEvent{ID: []Place{{Field: "id"}}, Type: Place{Field: "type"}, Scope: Place{Field: "account"}}.Read(r)
	if err == nil && events[0].Scope == "" {
		// Invariant: the context is no part of the id. Stored claims of such events have none.
		events[0].Scope, events[0].global = r.Field("context"), true
	}
	return events, err
}

// stripeSignature verifies a header that holds a time and signatures: t=…,v1=…,v1=….
type stripeSignature struct{ Secrets Secrets }

func (s stripeSignature) check() error { return s.Secrets.check() }

func (s stripeSignature) Verify(_ context.Context, r *Request) error {
	at := ""
	var signatures [][]byte
	for part := range strings.SplitSeq(r.Header.Get("Stripe-Signature"), ",") {
		switch name, value, _ := strings.Cut(part, "="); name {
		case "t":
			at = value
		case "v1":
			if signature, err := hex.DecodeString(value); err == nil {
				signatures = append(signatures, signature)
			}
		}
	}
	if !isNow(at, r.At) || !s.Secrets.signed(sha256.New, signatures, []byte(at+"."), r.Body) {
		return ErrSignature
	}
	return nil
}
