package consumertest

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncebox/oncebox/consumer/webhook"
)

// Sign signs a request now, as a webhook's sender would with its first secret, and returns it. Set the other headers that the
// sender has, such as an event's ID, before. For Standard Webhooks, that ID defaults to a digest of the body.
//
// It ends the test for a sender that has no shared secret, such as PayPal or SNS, and for a Verifier of your own. Replace the
// Signature of such a sender with a webhook.Token in the test.
func Sign(t testing.TB, sender webhook.Sender, r *http.Request) *http.Request {
	t.Helper()
	signed := &webhook.Request{Header: r.Header, Query: r.URL.RawQuery, At: time.Now()}
	if r.Body != nil {
		var err error
		signed.Body, err = io.ReadAll(r.Body)
		must(t, err)
	}
	if err := sign(sender.Signature, signed); err != nil {
		t.Fatalf("consumertest: sign a request of %s: %v", sender.Name, err)
	}
	r.URL.RawQuery, r.Body, r.ContentLength = signed.Query, io.NopCloser(bytes.NewReader(signed.Body)), int64(len(signed.Body))
	return r
}

var errNoSecret = errors.New("its Signature has no secret to sign with: replace that with a webhook.Token in the test")

// signer is one of the verifiers that package webhook does not export.
type signer interface {
	Sign(r *webhook.Request) error
}

func sign(by webhook.Verifier, r *webhook.Request) error {
	switch by := by.(type) {
	case signer:
		return by.Sign(r)
	case webhook.HMAC:
		return signHMAC(by, r)
	case webhook.Token:
		return addToken(by, r)
	case webhook.AnyOf:
		for _, one := range by {
			if err := sign(one, r); !errors.Is(err, errNoSecret) {
				return err
			}
		}
	}
	return errNoSecret
}

func signHMAC(by webhook.HMAC, r *webhook.Request) error {
	if len(by.Secrets) == 0 {
		return errNoSecret
	}
	at, algorithm, encode := strconv.FormatInt(r.At.Unix(), 10), by.Hash, hex.EncodeToString
	if by.Milliseconds {
		at = strconv.FormatInt(r.At.UnixMilli(), 10)
	}
	if algorithm == nil {
		algorithm = sha256.New
	}
	if by.Base64 {
		encode = base64.StdEncoding.EncodeToString
	}
	if by.TimeHeader != "" {
		r.Header.Set(by.TimeHeader, at)
	}
	mac := hmac.New(algorithm, []byte(by.Secrets[0]))
	mac.Write([]byte(strings.NewReplacer("{time}", at, "{body}", string(r.Body)).Replace(cmp.Or(by.Signed, "{body}"))))
	r.Header.Set(by.Header, by.Prefix+encode(mac.Sum(nil)))
	return nil
}

func addToken(by webhook.Token, r *webhook.Request) error {
	switch {
	case len(by.Values) == 0:
		return errNoSecret
	case by.Header != "":
		r.Header.Set(by.Header, by.Values[0])
	default:
		r.Query = strings.TrimPrefix(r.Query+"&"+url.Values{by.Query: by.Values[:1]}.Encode(), "&")
	}
	return nil
}
