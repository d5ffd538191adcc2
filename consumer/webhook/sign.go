package webhook

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"hash"
	"net/http"
	"strconv"
	"strings"
)

// Each Sign here signs a request as its sender would, with the first secret. Only consumertest.Sign calls them.

// sign returns the signature of a text by the first secret.
func (s Secrets) sign(algorithm func() hash.Hash, text string) []byte {
	mac := hmac.New(algorithm, []byte(s[0]))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func (s stripeSignature) Sign(r *Request) error {
	if err := s.check(); err != nil {
		return err
	}
	at := strconv.FormatInt(r.At.Unix(), 10)
	r.Header.Set("Stripe-Signature", "t="+at+",v1="+hex.EncodeToString(s.Secrets.sign(sha256.New, at+"."+string(r.Body))))
	return nil
}

func (s standardSignature) Sign(r *Request) error {
	if len(s.secrets) == 0 {
		return errors.Join(s.fault, errors.New("a public key can't sign: give the test a secret, whsec_…"))
	}
	id := standardHeader(r.Header).Get(standardID)
	if digest := sha256.Sum256(r.Body); id == "" {
		id = "msg_" + hex.EncodeToString(digest[:16])
	}
	r.Header.Set(standardID, id)
	r.Header.Set(standardTime, strconv.FormatInt(r.At.Unix(), 10))
	r.Header.Set(standardSigned, versionOne(s.secrets, id, r.At.Unix(), r.Body))
	return nil
}

func (s hubSpotSignature) Sign(r *Request) error {
	if err := s.check(); err != nil {
		return err
	}
	at := strconv.FormatInt(r.At.UnixMilli(), 10)
	text := http.MethodPost + hubSpotDecoded.Replace(s.Address.with(r.Query)) + string(r.Body) + at
	r.Header.Set("X-HubSpot-Request-Timestamp", at)
	r.Header.Set("X-HubSpot-Signature-v3", base64.StdEncoding.EncodeToString(s.Secrets.sign(sha256.New, text)))
	return nil
}

func (s twilioSignature) Sign(r *Request) error {
	if err := s.check(); err != nil {
		return err
	}
	if digest := sha256.Sum256(r.Body); json.Valid(r.Body) && !strings.Contains(r.Query, "bodySHA256=") {
		r.Query = strings.TrimPrefix(r.Query+"&bodySHA256="+hex.EncodeToString(digest[:]), "&")
	}
	algorithm := twilioAlgorithm(r.Header.Get("X-Twilio-Webhooks-Signature-Settings"))
	fields, covered := twilioFields(r)
	if algorithm == nil || !covered {
		return errors.New("it needs a known algorithm, and a body that is a form or JSON")
	}
	r.Header.Set("X-Twilio-Signature", base64.StdEncoding.EncodeToString(s.Tokens.sign(algorithm, s.Address.with(r.Query)+string(fields))))
	return nil
}

// Sign encodes the body anew, since each item holds its signature.
func (s adyenSignature) Sign(r *Request) error {
	var body map[string]any
	decoder := json.NewDecoder(bytes.NewReader(r.Body))
	decoder.UseNumber()
	if err := errors.Join(s.check(), decoder.Decode(&body)); err != nil {
		return err
	}
	items, _ := body[adyenItems].([]any)
	for _, one := range items {
		outer, _ := one.(map[string]any)
		item, is := outer[adyenItem].(map[string]any)
		if !is {
			return errors.New("an item has no " + adyenItem)
		}
		encoded, _ := json.Marshal(item) // it was decoded
		signed := make([]string, len(adyenSigned))
		for i, field := range adyenSigned {
			signed[i], _ = membersOf(encoded).text(field)
		}
		additional, has := item["additionalData"].(map[string]any)
		if !has {
			additional = make(map[string]any)
		}
		additional["hmacSignature"] = base64.StdEncoding.EncodeToString(s.Keys.sign(sha256.New, strings.Join(signed, ":")))
		item["additionalData"] = additional
	}
	var err error
	r.Body, err = json.Marshal(body)
	return err
}
