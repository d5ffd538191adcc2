package webhook_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"log"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/store/memory"
)

// Senders that have no preset. Copy the function that you need. Each has the default Resends of 30 days.
func Example_recipes() {
	ingest, err := webhook.New(memory.New(), webhook.Config{Name: "razorpay", Topic: "payments", Sender: razorpay("its secret")})
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("/webhooks/razorpay", ingest)
}

// Square signs the notification URL exactly as it appears in the subscription.
func square(address, key string) webhook.Sender {
	return webhook.Sender{
		Name: "square",
		Signature: webhook.HMAC{
			Secrets: []string{key}, Header: "X-Square-HmacSha256-Signature", Base64: true, Signed: address + "{body}",
		},
		Events: webhook.OneEvent{
			ID: []webhook.Place{{Field: "event_id"}}, Type: webhook.Place{Field: "type"}, Scope: webhook.Place{Field: "merchant_id"},
		},
	}
}

// Razorpay times out after 5 s.
func razorpay(secret string) webhook.Sender {
	return webhook.Sender{
		Name:      "razorpay",
		Signature: webhook.HMAC{Secrets: []string{secret}, Header: "X-Razorpay-Signature"},
		Events:    webhook.OneEvent{ID: []webhook.Place{{Header: "X-Razorpay-Event-Id"}}, Type: webhook.Place{Field: "event"}},
		Timeout:   4 * time.Second,
	}
}

// Bitbucket Cloud has only a request ID. A retry with a new one is stored again.
func bitbucket(secret string) webhook.Sender {
	return webhook.Sender{
		Name:      "bitbucket",
		Signature: webhook.HMAC{Secrets: []string{secret}, Header: "X-Hub-Signature", Prefix: "sha256="},
		Events:    webhook.OneEvent{ID: []webhook.Place{{Header: "X-Request-UUID"}}, Sure: true, Type: webhook.Place{Header: "X-Event-Key"}},
	}
}

// Intercom signs with the app's client secret, checks the endpoint with HEAD, and sends pings without an ID.
func intercom(secret string) webhook.Sender {
	return webhook.Sender{
		Name:      "intercom",
		Signature: webhook.HMAC{Secrets: []string{secret}, Header: "X-Hub-Signature", Prefix: "sha1=", Hash: sha1.New},
		Events:    webhook.OneEvent{ID: []webhook.Place{{Field: "id"}}, Type: webhook.Place{Field: "topic"}},
		Challenge: webhook.Challenge{Method: http.MethodHead},
		Handshake: func(_ context.Context, r *webhook.Request) (string, bool, error) {
			return "", r.Field("topic") == "ping", nil
		},
		Timeout: 4 * time.Second,
	}
}

// Zoom has no event ID. Its challenge is answered only if it is signed, because the answer is itself a signature.
// MaxAge admits retries that keep the original timestamp.
func zoom(secret string) webhook.Sender {
	return webhook.Sender{
		Name: "zoom",
		Signature: webhook.HMAC{
			Secrets: []string{secret}, Header: "X-Zm-Signature", Prefix: "v0=",
			Signed: "v0:{time}:{body}", TimeHeader: "X-Zm-Request-Timestamp", MaxAge: 24 * time.Hour,
		},
		Events: webhook.OneEvent{ByContent: true, Except: []string{"download_token"}, Type: webhook.Place{Field: "event"}},
		Handshake: func(_ context.Context, r *webhook.Request) (string, bool, error) {
			token := r.Field("payload.plainToken")
			sum := hmac.New(sha256.New, []byte(secret))
			sum.Write([]byte(token))
			answer, err := json.Marshal(map[string]string{"plainToken": token, "encryptedToken": hex.EncodeToString(sum.Sum(nil))})
			return string(answer), r.Field("event") == "endpoint.url_validation", err
		},
		HandshakeJSON: true,
		Timeout:       2 * time.Second,
	}
}

// Linear's events are identified by their signed content without the timestamp, so a replay is a duplicate.
func linear(secret string) webhook.Sender {
	return webhook.Sender{
		Name:      "linear",
		Signature: webhook.HMAC{Secrets: []string{secret}, Header: "Linear-Signature"},
		Events:    webhook.OneEvent{ByContent: true, Except: []string{"webhookTimestamp"}, Type: webhook.Place{Field: "type"}},
		Timeout:   4 * time.Second,
	}
}

// Mollie's signed webhooks cover a whole organization.
func mollieSigned(secret string) webhook.Sender {
	return webhook.Sender{
		Name:      "mollie-events",
		Signature: webhook.HMAC{Secrets: []string{secret}, Header: "X-Mollie-Signature", Prefix: "sha256="},
		Events:    webhook.OneEvent{ID: []webhook.Place{{Field: "id"}}, Type: webhook.Place{Field: "type"}},
	}
}

// Adyen signs in a header for tokenization, platforms and their disputes. key is the HMAC key after hex.DecodeString.
func adyenByHeader(key []byte) webhook.Sender {
	return webhook.Sender{
		Name:      "adyen-platform",
		Signature: webhook.HMAC{Secrets: []string{string(key)}, Header: "HmacSignature", Base64: true},
		Events:    webhook.OneEvent{ByContent: true, Type: webhook.Place{Field: "type"}},
		Accepted:  "[accepted]",
	}
}

// This stores Adyen's corrections as separate events, so your handler must upsert by pspReference and eventCode.
// Switching to it changes all event IDs.
func adyenWithCorrections(key string) webhook.Sender {
	adyen := webhook.Adyen(key)
	adyen.Events = webhook.List{Field: "notificationItems", Each: webhook.OneEvent{
		ByContent: true, Except: []string{"NotificationRequestItem.eventDate"},
		Type: webhook.Place{Field: "NotificationRequestItem.eventCode"},
	}}
	return adyen
}
