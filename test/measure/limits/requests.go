//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

const mebibyte = 1 << 20

// offline fails each fetch of a key or a payment.
type offline struct{}

func (offline) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("offline") }

// sender is a webhook sender, and the shape of its requests.
type sender struct {
	webhook.Sender
	// event has a %s for a field that may hold anything. batch, if there is one, has a %s for a list of events.
	event, batch string
}

func senders() map[string]sender {
	const (
		secret = "aaaabbbbccccdddd0000111122223333"
		url    = "https://example.com/hook"
		ecdsa  = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEaxfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpZP40Li/hp/m47n60p8D54WK84zV2sxXs7LtkBoN79R9Q=="
		event  = `{"id":"#","source":"s","specversion":"1.0","event_id":"#","eventId":"#","event":"e","x":%s}`
	)
	client, token := &http.Client{Transport: offline{}}, webhook.Token{Header: "Authorization", Values: []string{secret}}
	certificates := webhook.Certificates{Client: client}
	return map[string]sender{
		"Adyen": {
			webhook.Adyen(secret), `{"NotificationRequestItem":{"eventCode":"A","pspReference":"#","success":"true","amount":%s}}`, `{"notificationItems":[%s]}`,
		},
		"CloudEvents":      {webhook.CloudEvents(token), event, "[%s]"},
		"EventBridge":      {webhook.EventBridge(token), event, ""},
		"GitHub":           {webhook.GitHub(secret), event, ""},
		"GitLab":           {webhook.GitLab(secret), event, ""},
		"HubSpot":          {webhook.HubSpot(url, secret), `{"eventId":"#","x":%s}`, "[%s]"},
		"Meta":             {webhook.Meta(secret, secret), `{"from":"#","x":%s}`, `{"entry":[{"changes":[{"value":{"messages":[%s]}}]}]}`},
		"Meta, pages":      {webhook.Meta(secret, secret), `{"id":"#","messaging":[%s]}`, `{"entry":[%s]}`},
		"MicrosoftGraph":   {webhook.MicrosoftGraph("c"), `{"id":"#","subscriptionId":"s","clientState":"c","x":%s}`, `{"value":[%s]}`},
		"Mollie":           {webhook.Mollie(client, secret), event, ""},
		"PayPal":           {webhook.PayPal("WH", certificates), event, ""},
		"PubSub":           {webhook.PubSub(url, []string{"a@example.com"}, client), `{"subscription":"s","message":{"messageId":"#","x":%s}}`, ""},
		"SendGrid":         {webhook.SendGrid(ecdsa), `{"event":"#","x":%s}`, "[%s]"},
		"Shopify":          {webhook.Shopify(secret), event, ""},
		"Slack":            {webhook.Slack(secret), `{"event_id":"#","event":%s}`, ""},
		"SNS":              {webhook.SNS([]string{"topic"}, certificates), `{"MessageId":"#","Type":"Notification","Message":%s}`, ""},
		"StandardWebhooks": {webhook.StandardWebhooks("acme", secret), `{"id":"#","type":%s}`, ""},
		"Stripe":           {webhook.Stripe(secret), event, ""},
		"Twilio":           {webhook.Twilio(url, secret), event, "[%s]"},
	}
}

const (
	guardDoor  = "guard"
	fieldsDoor = "guard with Fields"
)

func doorNames() []string {
	return append([]string{guardDoor, fieldsDoor}, slices.Sorted(maps.Keys(senders()))...)
}

func guarded(fields []dedup.Field, handler http.HandlerFunc) (http.Handler, error) {
	guard, err := httpguard.New(memory.New(), httpguard.Config{Name: "api", Scope: httpguard.Everyone, Recovery: consumer.Manual(), Fields: fields})
	if err != nil {
		return nil, err
	}
	return guard.Middleware(handler), nil
}

// open returns an entry point. A webhook does the work of refusing a request that is not signed, and then reads it as
// if it were: that costs as much as either.
func open(door string) (http.Handler, error) {
	switch nothing := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }; door {
	case guardDoor:
		return guarded(nil, nothing)
	case fieldsDoor:
		return guarded([]dedup.Field{{Name: "x", Set: true}}, nothing)
	}
	from := senders()[door].Sender
	signature := from.Signature
	from.Signature = webhook.VerifierFunc(func(ctx context.Context, r *webhook.Request) error {
		_ = signature.Verify(ctx, r)
		return nil
	})
	return webhook.New(memory.New(), webhook.Config{
		Name: "door", Topic: "events", Sender: from, MaxBodyBytes: max(from.MaxBodyBytes, mebibyte), Timeout: time.Minute,
	})
}

func serve(ctx context.Context, door http.Handler, body string) (status int) {
	request, answer := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Content-Type", "application/cloudevents-batch+json")
	for _, name := range []string{"Idempotency-Key", "X-GitHub-Delivery", "X-Shopify-Webhook-Id", "Webhook-Id"} {
		request.Header.Set(name, "0b6f3c1e-7a52-4d98-b4e1-92c8f05d67a3")
	}
	door.ServeHTTP(answer, request)
	return answer.Code
}

// accepted sends a request that must succeed.
func accepted(door, body string) work {
	return func(ctx context.Context) error {
		handler, err := open(door)
		if err != nil {
			return err
		}
		if status := serve(ctx, handler, body); status != http.StatusOK {
			return fmt.Errorf("status %d", status)
		}
		return nil
	}
}

// postForm sends a form that the guard must sort.
func postForm(fields int) work {
	body := strings.ReplaceAll(joined(fields, "f#=x"), ",", "&")
	return func(ctx context.Context) error {
		door, err := open(guardDoor)
		if err != nil {
			return err
		}
		asForm := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			door.ServeHTTP(w, r)
		})
		if status := serve(ctx, asForm, body); status != http.StatusOK {
			return fmt.Errorf("status %d", status)
		}
		return nil
	}
}

// shapes make the bodies of up to 1 MiB that cost most.
func shapes(door string) map[string]func() string {
	of, known := senders()[door]
	if !known {
		of.event = `{"x":%s}`
	}
	const room = mebibyte - 300
	batch := func(events string) string {
		if of.batch == "" {
			return events
		}
		return fmt.Sprintf(of.batch, events)
	}
	fill := func(part string) string { return joined(room/(len(part)+1+5*strings.Count(part, "#")), part) }
	holding := func(open, part, closing string) func() string {
		return func() string { return batch(fmt.Sprintf(of.event, open+fill(part)+closing)) }
	}
	all := map[string]func() string{
		"zeros":          holding("[", "0", "]"),
		"long numbers":   holding(strings.Repeat("[", 55), "1e399", strings.Repeat("]", 55)),
		"nested lists":   holding("[", nested(55, "[", "", "]"), "]"),
		"nested objects": holding("[", nested(55, `{"":`, "0", "}"), "]"),
		"deep lists":     holding("[", nested(9900, "[", "", "]"), "]"),
		"members":        holding("{", `"#":0`, "}"),
		"top members":    func() string { return "{" + fill(`"#":0`) + "}" },
		"escapes":        holding(`"`, `<<<<<<<<<\n`, `"`),
		"form":           func() string { return strings.ReplaceAll(fill("#="), ",", "&") },
	}
	if event := fmt.Sprintf(of.event, "0"); of.batch != "" {
		all["empty events"] = func() string { return batch(fill("{}")) }
		all["small events"] = func() string { return batch(fill(event)) }
		all["most events"] = func() string { // as many as are allowed
			return batch(joined(min(room/(len(event)+1+5*strings.Count(event, "#")), int(max(of.MaxBodyBytes, mebibyte)/100)), event))
		}
	}
	return all
}

// sendShape sends one request.
func sendShape(ctx context.Context, door, shape string) error {
	body, known := shapes(door)[shape]
	if !known {
		return fmt.Errorf("no shape %q", shape)
	}
	handler, err := open(door)
	if err == nil {
		serve(ctx, handler, body())
	}
	return err
}

// worstRequest returns the shape that takes most memory, and its cost.
func worstRequest(ctx context.Context, door string) (name string, worst cost, _ error) {
	for _, shape := range slices.Sorted(maps.Keys(shapes(door))) {
		one, err := inOwnProcess(ctx, "-request", door+"/"+shape)
		if err != nil {
			return "", worst, err
		}
		if one.peak > worst.peak {
			name, worst = shape, one
		}
	}
	return name, worst, nil
}
