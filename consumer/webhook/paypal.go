package webhook

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"strings"
)

// PayPal returns the Sender for a PayPal webhook. webhookID is the ID in the webhook's settings, which the
// signature covers. PayPal retries for 3 days, and allows manual resends for 30. It signs only a checksum of the
// body, so an attacker who has a request's headers can forge a matching body. Keep the headers out of logs.
//
// For several webhooks at one URL, combine their signatures with [AnyOf]. PayPal's simulator signs with the ID
// "WEBHOOK_ID" for any user, so accept that ID only in tests.
func PayPal(webhookID string, certificates Certificates) Sender {
	return Sender{
		Name:      "paypal",
		Signature: payPalSignature{trimmed(webhookID), newKeyring(certificates, isPayPal)},
		Events:    OneEvent{ID: []Place{{Field: "id"}}, Type: Place{Field: "event_type"}},
		Resends:   30 * day,
	}
}

type payPalSignature struct {
	webhookID string
	keys      *keyring
}

func (s payPalSignature) check() error {
	if s.webhookID == "" {
		return errors.New("webhook id is empty")
	}
	return nil
}

func (s payPalSignature) Verify(ctx context.Context, r *Request) error {
	address := r.Header.Get("Paypal-Cert-Url")
	if r.Header.Get("Paypal-Auth-Algo") != "SHA256withRSA" || !payPalCertificate.MatchString(address) {
		return ErrSignature
	}
	signedFor := func(webhookID string) error {
		signed := fmt.Appendf(nil, "%s|%s|%s|%d",
			r.Header.Get("Paypal-Transmission-Id"), r.Header.Get("Paypal-Transmission-Time"), webhookID, crc32.ChecksumIEEE(r.Body))
		return s.keys.verify(ctx, address, r.At, crypto.SHA256, signed, r.Header.Get("Paypal-Transmission-Sig"))
	}
	err := signedFor(s.webhookID)
	if errors.Is(err, ErrSignature) && signedFor(payPalSimulator) == nil {
		return fmt.Errorf("%w: it is from PayPal's simulator, which signs for the webhook id %s", err, payPalSimulator)
	}
	return err
}

const payPalSimulator = "WEBHOOK_ID"

var payPalCertificate = regexp.MustCompile(`^https://api(-m)?(\.sandbox)?\.paypal\.com/v1/notifications/certs/[0-9A-Za-z_-]+$`)

func isPayPal(name string) bool { return strings.HasSuffix(name, ".paypal.com") }
