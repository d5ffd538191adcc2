package webhook

import (
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

// Twilio returns the Sender for a Twilio webhook. address is the URL as configured at Twilio, which the signature
// covers. tokens are the account's auth tokens or the secrets of its shared keys. Webhooks must use POST. The
// response is empty, so a webhook that must reply to a call or a message needs its own handler.
//
// Twilio retries after a 503 only if configured to, as with the URL suffix "#rc=5&rp=all". Event Streams retries
// for 4 hours; each of its CloudEvents is a separate event, and its requests are answered within 4 s.
func Twilio(address string, tokens ...string) Sender {
	return Sender{
		Name: "twilio", Signature: twilioSignature{newAddress(address), tokens}, Events: ReaderFunc(readTwilio),
		Resends: day,
		hurry: func(r *Request) time.Duration {
			if eventStream(r) != nil {
				return 4 * time.Second // it waits for 5
			}
			return 0
		},
	}
}

type twilioSignature struct {
	Address address
	Tokens  Secrets
}

func (s twilioSignature) check() error { return errors.Join(s.Tokens.check(), s.Address.check()) }

func (s twilioSignature) Verify(_ context.Context, r *Request) error {
	algorithm := twilioAlgorithm(r.Header.Get("X-Twilio-Webhooks-Signature-Settings"))
	if algorithm == nil {
		return fmt.Errorf("%w: its algorithm is unknown", ErrSignature)
	}
	signature, err := base64.StdEncoding.DecodeString(r.Header.Get("X-Twilio-Signature"))
	fields, covered := twilioFields(r)
	if err != nil || !covered {
		return ErrSignature
	}
	for _, target := range s.targets(r) {
		if s.Tokens.signed(algorithm, [][]byte{signature}, []byte(target), fields) {
			return nil
		}
	}
	return ErrSignature
}

// targets returns the spellings of the request URL that Twilio may have signed. Twilio's own libraries also try it
// with and without the port, and with the query re-escaped.
func (s twilioSignature) targets(r *Request) (all []string) {
	queries := []string{r.Query, strings.ReplaceAll(r.Query, "'", "%27"), strings.NewReplacer("%27", "'", "+", "%20").Replace(r.Query)}
	for _, query := range queries {
		for _, at := range []address{s.Address, s.Address.asSent()} {
			all = append(all, at.with(query), at.otherPort().with(query))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// twilioAlgorithm parses settings such as "key=…,algorithm=HMAC_SHA256". It returns nil for an unknown algorithm.
func twilioAlgorithm(settings string) func() hash.Hash {
	for setting := range strings.SplitSeq(settings, ",") {
		if name, value, _ := strings.Cut(setting, "="); strings.TrimSpace(name) == "algorithm" {
			return map[string]func() hash.Hash{"": sha1.New, "HMAC_SHA1": sha1.New, "HMAC_SHA256": sha256.New}[strings.ToUpper(strings.TrimSpace(value))]
		}
	}
	return sha1.New
}

// twilioFields returns the text that is signed after the URL: the form's fields, without separators. Any other body
// has its digest in the query. covered is false if the body is signed in neither way.
func twilioFields(r *Request) (signed []byte, covered bool) {
	query, err := url.ParseQuery(r.Query)
	if err != nil {
		return nil, false
	}
	if digest := query.Get("bodySHA256"); digest != "" {
		sum := sha256.Sum256(r.Body)
		return nil, strings.EqualFold(hex.EncodeToString(sum[:]), digest)
	}
	form, err := url.ParseQuery(string(r.Body))
	for _, name := range slices.Sorted(maps.Keys(form)) {
		for _, value := range slices.Compact(slices.Sorted(slices.Values(form[name]))) {
			signed = append(signed, name+value...)
		}
	}
	return signed, err == nil && len(form) > 0
}

// eventStream returns the reader for a request of Event Streams, and nil for any other.
func eventStream(r *Request) Reader {
	if elements, err := r.list(""); err == nil {
		for first := range elements.Items() {
			if r.element(first).Field("specversion") == "" {
				return nil
			}
			break
		}
		return List{Each: ReaderFunc(readStructured)}
	}
	if r.Field("specversion") != "" {
		return ReaderFunc(readStructured)
	}
	return nil
}

// readTwilio prefers the idempotency token that Twilio sends with a request and its retries. Without one, the
// message SID and status identify the event.
func readTwilio(r *Request) ([]Event, error) {
	if stream := eventStream(r); stream != nil {
		return stream.Read(r)
	}
	event := Event{Payload: r.Body}
	if id := r.Header.Get("I-Twilio-Idempotency-Token"); id != "" {
		event.ID = []string{id}
		return []Event{event}, nil
	}
	form, err := url.ParseQuery(string(r.Body))
	if err != nil {
		return nil, errNotForm
	}
	event.ID = []string{form.Get("MessageSid"), cmp.Or(form.Get("MessageStatus"), form.Get("SmsStatus"))}
	event.variant = r.part([]byte(form.Encode())).contentID()
	return []Event{event}, nil
}
