package webhook

import (
	"context"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
)

// SendGrid returns the Sender for SendGrid's event webhook. keys are its public verification keys. Each element of
// a request is a separate event. SendGrid retries for a day with the original signature, and later deliveries have
// occurred. An event without an sg_event_id, such as some unsubscribes, is identified by its content.
func SendGrid(keys ...string) Sender {
	return Sender{
		Name: "sendgrid", Signature: newSendGridSignature(keys), Events: List{Each: ReaderFunc(readSendGrid)},
		Resends: 3 * day,
	}
}

type sendGridSignature struct {
	keys  []*ecdsa.PublicKey
	fault error
}

func newSendGridSignature(keys []string) (made sendGridSignature) {
	if len(keys) == 0 {
		made.fault = errors.New("no key is given")
	}
	for i, text := range keys {
		der, _ := base64.StdEncoding.DecodeString(trimmed(text))
		parsed, _ := x509.ParsePKIXPublicKey(der)
		key, ok := parsed.(*ecdsa.PublicKey)
		if !ok {
			made.fault = errors.Join(made.fault, fmt.Errorf("key %d of %d is not a public key of ECDSA in Base64", i+1, len(keys)))
			continue
		}
		made.keys = append(made.keys, key)
	}
	return made
}

func (s sendGridSignature) check() error { return s.fault }

func (s sendGridSignature) Verify(_ context.Context, r *Request) error {
	signature, err := base64.StdEncoding.DecodeString(r.Header.Get("X-Twilio-Email-Event-Webhook-Signature"))
	if err != nil {
		return ErrSignature
	}
	sum := sha256.New()
	sum.Write([]byte(r.Header.Get("X-Twilio-Email-Event-Webhook-Timestamp")))
	sum.Write(r.Body)
	for _, key := range s.keys {
		if ecdsa.VerifyASN1(key, sum.Sum(nil), signature) {
			return nil
		}
	}
	return ErrSignature
}

// readSendGrid identifies an event without an ID by its whole content: a recipient who leaves two groups within a
// second causes two events that differ in one field.
func readSendGrid(r *Request) ([]Event, error) {
	kind := Place{Field: "event"}
	if r.Field("sg_event_id") == "" {
		return OneEvent{ID: []Place{kind}, ByContent: true, Type: kind}.Read(r)
	}
	return OneEvent{ID: []Place{{Field: "sg_event_id"}}, Type: kind}.Read(r)
}
