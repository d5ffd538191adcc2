package webhook

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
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

		MaxBodyBytes: 2 << 20,
	}
}

// The headers of the specification.
const standardID, standardTime, standardSigned = "webhook-id", "webhook-timestamp", "webhook-signature"

// standardSignature has the decoded secrets, and the public keys.
type standardSignature struct {
	secrets Secrets
	keys    []ed25519.PublicKey
	fault   error
}

func newStandardSignature(secrets Secrets) standardSignature {
	made := standardSignature{fault: secrets.check()}
	if made.fault != nil {
		return made
	}
	for i, secret := range secrets {
		if err := made.add(trimmed(secret)); err != nil {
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
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) == 0 {
			return errors.New("is not in Base64")
		}
		s.secrets = append(s.secrets, string(key))
	}
	return nil
}

func (s standardSignature) check() error { return s.fault }

// versionOne returns the signature of version v1 by the first of the secrets.
func versionOne(secrets Secrets, id string, at int64, body []byte) string {
	return "v1," + base64.StdEncoding.EncodeToString(secrets.sign(sha256.New, fmt.Sprintf("%s.%d.%s", id, at, body)))
}

// Verify implements [Verifier].
func (s standardSignature) Verify(_ context.Context, r *Request) error {
	header := standardHeader(r.Header)
	id, genuine := header.Get(standardID), false
	at, _ := strconv.ParseInt(header.Get(standardTime), 10, 64) // isNow refuses what is no number
	for i := range s.secrets {
		want := []byte(versionOne(s.secrets[i:], id, at, r.Body))
		for one := range strings.SplitSeq(header.Get(standardSigned), " ") {
			genuine = id != "" && hmac.Equal([]byte(one), want) || genuine
		}
	}
	genuine = genuine || s.signedByKey(header, r.Body)
	if !genuine || !isNow(header.Get(standardTime), r.At) {
		return ErrSignature
	}
	return nil
}

// signaturesTried bounds the work that one request can cause. A sender sends one signature per key.
const signaturesTried = 16

// signedByKey checks signatures of version v1a.
func (s standardSignature) signedByKey(header http.Header, body []byte) bool {
	var signatures [][]byte
	for one := range strings.FieldsSeq(header.Get(standardSigned)) {
		if encoded, is := strings.CutPrefix(one, "v1a,"); is && len(signatures) < signaturesTried {
			signature, _ := base64.StdEncoding.DecodeString(encoded)
			signatures = append(signatures, signature)
		}
	}
	for _, key := range s.keys {
		signed := fmt.Appendf(nil, "%s.%s.%s",
			header.Get(standardID), header.Get(standardTime), body)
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
	if received.Get(standardID) != "" {
		return received
	}
	header := make(http.Header)
	header.Set(standardID, received.Get("svix-id"))
	header.Set(standardTime, received.Get("svix-timestamp"))
	header.Set(standardSigned, received.Get("svix-signature"))
	return header
}

func readStandard(r *Request) ([]Event, error) {
	kind, _ := Place{Field: "type"}.find(r) // advised, not required
	id := standardHeader(r.Header).Get(standardID)
	return []Event{{ID: []string{id}, Type: kind, Payload: r.Body}}, nil
}
