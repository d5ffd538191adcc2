package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	secret       = "whsec_benchmark"
	hookClients  = 32
	eventsInList = 1000
)

// signature is that of Stripe.
func signature(seconds string, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(seconds + "."))
	mac.Write(body)
	return hex.EncodeToString(mac.Sum(nil))
}

// appendEvent scatters the IDs, as senders do.
func appendEvent(body []byte, number int, lines []byte) []byte {
	return fmt.Appendf(body, `{"id":"evt_%x","object":"event","created":1700000000,"data":{"object":{"id":"in_1","lines":%s}},"livemode":false,"type":"invoice.paid"}`,
		uint64(number+1)*0x9e3779b97f4a7c15, lines)
}

// post sends a signed body with that many events, and counts them.
func (t *turn) post(ctx context.Context, server *httptest.Server, body []byte, events int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, bytes.NewReader(body))
	if err != nil {
		return err
	}
	seconds := strconv.FormatInt(time.Now().Unix(), 10)
	request.Header.Set("Stripe-Signature", "t="+seconds+",v1="+signature(seconds, body))
	answer, err := server.Client().Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	said, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return errors.Join(fmt.Errorf("a webhook got %s: %s", answer.Status, said), err)
	}
	t.add(events)
	return nil
}

// postSingly sends events of 2 KB from many clients.
func (t *turn) postSingly(ctx context.Context, endpoint http.Handler) error {
	server, lines := httptest.NewServer(endpoint), itemsJSON(1800)
	defer server.Close()
	server.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = hookClients
	return forEach(ctx, 0, t.total, hookClients, func(ctx context.Context, number int) error {
		return t.post(ctx, server, appendEvent(nil, number, lines), 1)
	})
}

// postLists sends one list after another. The first is the warm-up.
func (t *turn) postLists(ctx context.Context, endpoint http.Handler) error {
	server := httptest.NewServer(endpoint)
	defer server.Close()
	for first, end := 0, t.warmup; first < t.total; first, end = end, min(end+eventsInList, t.total) {
		body := []byte("[")
		for number := first; number < end; number++ {
			body = append(appendEvent(body, number, []byte("[]")), ',')
		}
		body[len(body)-1] = ']'
		if err := t.post(ctx, server, body, end-first); err != nil {
			return err
		}
	}
	return nil
}

// verified is an endpoint that is written by hand.
func verified(store func(ctx context.Context, body []byte) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		seconds, signed, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Stripe-Signature"), "t="), ",v1=")
		signedAt, _ := strconv.ParseInt(seconds, 10, 64) // zero is too old
		if err != nil || time.Since(time.Unix(signedAt, 0)).Abs() > 5*time.Minute || !hmac.Equal([]byte(signed), []byte(signature(seconds, body))) {
			w.WriteHeader(http.StatusUnauthorized)
		} else if err := store(r.Context(), body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

type eventHead struct{ ID, Type string }

func plainHooks(ctx context.Context, t *turn) error {
	err := t.postSingly(ctx, verified(func(ctx context.Context, body []byte) error {
		var head eventHead
		if err := json.Unmarshal(body, &head); err != nil {
			return err
		}
		_, err := t.pool.Exec(ctx, `INSERT INTO hook VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, head.ID, head.Type, body)
		return err
	}))
	return errors.Join(err, t.audit(ctx, "hook", "id"))
}

func plainLists(ctx context.Context, t *turn) error {
	err := t.postLists(ctx, verified(func(ctx context.Context, body []byte) error {
		var events []json.RawMessage
		if err := json.Unmarshal(body, &events); err != nil {
			return err
		}
		var ids, types []string
		var payloads [][]byte
		for _, event := range events {
			var head eventHead
			if err := json.Unmarshal(event, &head); err != nil {
				return err
			}
			ids, types, payloads = append(ids, head.ID), append(types, head.Type), append(payloads, event)
		}
		_, err := t.pool.Exec(ctx, `INSERT INTO hook SELECT * FROM unnest($1::text[], $2::text[], $3::bytea[]) ON CONFLICT DO NOTHING`, ids, types, payloads)
		return err
	}))
	return errors.Join(err, t.audit(ctx, "hook", "id"))
}

func guardedHooks(ctx context.Context, t *turn) error {
	return t.serveWebhook(ctx, defaultsOn(sqlqueue.Broker{Create: true}), webhook.Stripe(secret), t.postSingly)
}

// guardedLists has a sender like SendGrid. Its relay runs afterwards, since the baseline forwards nothing.
func guardedLists(ctx context.Context, t *turn) error {
	config, sender := defaultsOn(sqlqueue.Broker{Create: true}), webhook.Stripe(secret)
	config.NoRelay, sender.Name = true, "lists"
	sender.Events = webhook.List{Each: webhook.OneEvent{ID: []webhook.Place{{Field: "id"}}, Type: webhook.Place{Field: "type"}}}
	return t.serveWebhook(ctx, config, sender, t.postLists)
}

// serveWebhook has all events posted to a service. A second one publishes what is left in the outbox, for the books.
func (t *turn) serveWebhook(ctx context.Context, config oncebox.Config, sender webhook.Sender, post func(context.Context, http.Handler) error) error {
	s := oncebox.New(oncebox.Postgres(t.dsn), config)
	endpoint := s.Webhook(webhook.Config{Name: "hooks", Topic: "payments", Sender: sender})
	if err := serve(ctx, s, func(ctx context.Context) error { return post(ctx, endpoint) }); err != nil {
		return err
	}
	if err := serve(ctx, t.newService(config.Broker), t.awaitEmptyOutbox); err != nil {
		return err
	}
	return t.audit(ctx, "watermill_payments", "payload")
}

func (t *turn) awaitEmptyOutbox(ctx context.Context) error {
	st, err := postgres.New(t.pool, postgres.Config{})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if state, err := st.State(ctx); err != nil || state.Oldest() == 0 {
			return err
		}
		deadline.Sleep(ctx, 50*time.Millisecond)
	}
}
