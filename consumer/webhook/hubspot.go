package webhook

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"strings"
	"time"
)

// HubSpot returns the Sender for the webhook subscriptions of a HubSpot app. address is their target URL, which the
// signature covers, and secrets are the app's client secrets. Each element of a request is a separate event, scoped
// to its portal. HubSpot does not guarantee a unique eventId, so an event is identified by its whole content except
// the attempt number. HubSpot retries for a day. Workflow webhooks have no ID and are refused.
func HubSpot(address string, secrets ...string) Sender {
	return Sender{
		Name:      "hubspot",
		Signature: hubSpotSignature{newAddress(address), secrets},
		Events: List{Each: OneEvent{
			ID: []Place{{Field: "eventId"}}, ByContent: true, Except: []string{"attemptNumber"},
			Scope: Place{Field: "portalId"}, Type: Place{Field: "subscriptionType"},
		}},
		Resends: 3 * day,
		Timeout: 4 * time.Second, // HubSpot waits for 5
	}
}

// hubSpotSignature verifies version 3 signatures.
type hubSpotSignature struct {
	Address address
	Secrets Secrets
}

func (s hubSpotSignature) check() error { return errors.Join(s.Secrets.check(), s.Address.check()) }

// hubSpotDecoded decodes the URL characters that HubSpot's documentation lists.
var hubSpotDecoded = strings.NewReplacer(
	"%21", "!", "%24", "$", "%27", "'", "%28", "(", "%29", ")", "%2A", "*",
	"%2C", ",", "%2F", "/", "%3A", ":", "%3B", ";", "%3F", "?", "%40", "@",
)

func (s hubSpotSignature) Verify(_ context.Context, r *Request) error {
	form := HMAC{Header: "X-HubSpot-Signature-v3", Base64: true, Milliseconds: true}
	at := r.Header.Get("X-HubSpot-Request-Timestamp")
	signedFor := func(to address) bool {
		target := http.MethodPost + hubSpotDecoded.Replace(to.with(r.Query))
		return s.Secrets.signed(sha256.New, form.signatures(r), []byte(target), r.Body, []byte(at))
	}
	if !form.fresh(at, r.At) || !signedFor(s.Address) && !signedFor(s.Address.asSent()) {
		return ErrSignature
	}
	return nil
}
