package webhook

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// StandardWebhooks returns a Sender for any service that follows the Standard Webhooks specification, including all
// that send through Svix. name is the Sender's name, and secrets are the endpoint's secrets ("whsec_…"). Such
// senders retry for about 3 days. Svix keeps events for 90 days and can resend them manually; lower Resends if you
// know that your sender keeps them for less.
//
// For a sender that signs with Ed25519, pass its public key ("whpk_…"). A secret or key may have a version prefix,
// as in "v1,whsec_…".
func StandardWebhooks(name string, secrets ...string) Sender {
	signature := newStandardSignature(secrets)
	if len(secrets) == 0 { // then the name may be the secret, which no error must show
		name, signature.fault = "standard", fmt.Errorf("%w: StandardWebhooks takes the sender's name first, and then its secrets", signature.fault)
	}
	return Sender{
		Name:      name,
		Signature: signature,
		Events:    ReaderFunc(readStandard),
		Resends:   90 * day,
	}
}

// standardSignature has a verifier for each secret, and the public keys.
type standardSignature struct {
	verifiers []*standardwebhooks.Webhook
	keys      []ed25519.PublicKey
	fault     error
}

func newStandardSignature(secrets Secrets) standardSignature {
	made := standardSignature{fault: secrets.check()}
	if made.fault != nil {
		return made
	}
	for i, secret := range secrets {
		if err := made.add(secret); err != nil {
			made.fault = errors.Join(made.fault, fmt.Errorf("secret %d of %d %w", i+1, len(secrets), err))
		}
	}
	return made
}

// add takes a secret or a public key. Invariant: a public key never becomes a secret, with which
// anyone could sign.
func (s *standardSignature) add(secret string) error {
	secret, versioned := strings.CutPrefix(strings.TrimPrefix(secret, "v1,"), "v1a,")
	switch encoded, public := strings.CutPrefix(secret, "whpk_"); {
	case strings.HasPrefix(secret, "whsk_"):
		return errors.New("is a private key; give the public one, whpk_…")
	case public || versioned:
		key, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil || len(key) != ed25519.PublicKeySize {
			return errors.New("is not a public key of Ed25519 in Base64")
		}
		s.keys = append(s.keys, key)
	case strings.TrimPrefix(secret, "whsec_") == "":
		return errors.New("is empty")
	default:
		one, err := standardwebhooks.NewWebhook(secret)
		if err != nil {
			return errors.New("is not in Base64")
		}
		s.verifiers = append(s.verifiers, one)
	}
	return nil
}

func (s standardSignature) check() error { return s.fault }

// Verify checks the timestamp itself, because the module can use only the process's clock.
func (s standardSignature) Verify(_ context.Context, r *Request) error {
	header := standardHeader(r.Header)
	genuine := false
	for _, one := range s.verifiers {
		genuine = one.VerifyIgnoringTimestamp(r.Body, header) == nil || genuine
	}
	genuine = genuine || s.signedByKey(header, r.Body)
	if !genuine || !isNow(header.Get(standardwebhooks.HeaderWebhookTimestamp), r.At) {
		return ErrSignature
	}
	return nil
}

// signaturesTried bounds the work that one request can cause. A sender sends one signature per key.
const signaturesTried = 16

// signedByKey checks signatures of version v1a, which the module does not know.
func (s standardSignature) signedByKey(header http.Header, body []byte) bool {
	var signatures [][]byte
	for one := range strings.FieldsSeq(header.Get(standardwebhooks.HeaderWebhookSignature)) {
		if encoded, is := strings.CutPrefix(one, "v1a,"); is && len(signatures) < signaturesTried {
			signature, _ := base64.StdEncoding.DecodeString(encoded)
			signatures = append(signatures, signature)
		}
	}
	for _, key := range s.keys {
		signed := fmt.Appendf(nil, "%s.%s.%s",
			header.Get(standardwebhooks.HeaderWebhookID), header.Get(standardwebhooks.HeaderWebhookTimestamp), body)
		for _, signature := range signatures {
			if ed25519.Verify(key, signed, signature) {
				return true
			}
		}
	}
	return false
}

// standardHeader returns the three standard headers, falling back to their svix- names.
func standardHeader(received http.Header) http.Header {
	if received.Get(standardwebhooks.HeaderWebhookID) != "" {
		return received
	}
	header := make(http.Header)
	header.Set(standardwebhooks.HeaderWebhookID, received.Get("svix-id"))
	header.Set(standardwebhooks.HeaderWebhookTimestamp, received.Get("svix-timestamp"))
	header.Set(standardwebhooks.HeaderWebhookSignature, received.Get("svix-signature"))
	return header
}

func readStandard(r *Request) ([]Event, error) {
	kind, _ := Place{Field: "type"}.find(r) // advised, not required
	id := standardHeader(r.Header).Get(standardwebhooks.HeaderWebhookID)
	return []Event{{ID: []string{id}, Type: kind, Payload: r.Body}}, nil
}
