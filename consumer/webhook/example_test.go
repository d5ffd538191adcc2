package webhook_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/store/memory"
)

// An event that is delivered twice is stored once, and both deliveries get 200.
func ExampleNew() {
	_ = os.Setenv("STRIPE_WEBHOOK_SECRET", "whsec_example") // as Stripe shows it for the endpoint
	st := memory.New()                                      // postgres.New in production
	ingest, err := webhook.New(st, webhook.Config{
		Name:   "stripe",   // part of every claim
		Topic:  "payments", // where the outbox sends it
		Sender: webhook.Stripe(os.Getenv("STRIPE_WEBHOOK_SECRET")),
	})
	if err != nil {
		panic(err)
	}
	http.Handle("/webhooks/stripe", ingest) // any method: some senders test the address by GET or OPTIONS

	for range 2 {
		body, at := `{"id": "evt_1", "type": "charge.succeeded"}`, time.Now().Unix()
		mac := hmac.New(sha256.New, []byte("whsec_example"))
		_, _ = fmt.Fprintf(mac, "%d.%s", at, body)
		event := httptest.NewRequest(http.MethodPost, "/webhooks/stripe", strings.NewReader(body))
		event.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", at, mac.Sum(nil)))
		answer := httptest.NewRecorder()
		http.DefaultServeMux.ServeHTTP(answer, event)
		fmt.Println(answer.Code)
	}
	// Output:
	// 200
	// 200
}

// For a sender without a function in this package, build a Sender from its documentation.
func ExampleSender() {
	_ = os.Setenv("ACME_SECRET", "acme's secret")
	acme := webhook.Sender{
		Name: "acme",
		Signature: webhook.HMAC{
			Secrets: []string{os.Getenv("ACME_SECRET")},
			Header:  "X-Acme-Signature", Prefix: "sha256=",
			Signed: "{time}.{body}", TimeHeader: "X-Acme-Time",
		},
		Events: webhook.OneEvent{
			ID:   []webhook.Place{{Field: "event.id"}},
			Type: webhook.Place{Field: "event.kind"},
		},
		Resends: 3 * 24 * time.Hour,
	}
	ingest, err := webhook.New(memory.New(), webhook.Config{Name: "acme", Topic: "parcels", Sender: acme})
	if err != nil {
		panic(err)
	}

	body, at := `{"event": {"id": 7, "kind": "parcel.sent"}}`, fmt.Sprint(time.Now().Unix())
	mac := hmac.New(sha256.New, []byte("acme's secret"))
	_, _ = fmt.Fprintf(mac, "%s.%s", at, body)
	event := httptest.NewRequest(http.MethodPost, "/webhooks/acme", strings.NewReader(body))
	event.Header.Set("X-Acme-Time", at)
	event.Header.Set("X-Acme-Signature", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	answer := httptest.NewRecorder()
	ingest.ServeHTTP(answer, event)
	fmt.Println(answer.Code)
	// Output: 200
}
