package hygiene_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
)

// charge is a request of a user.
func (s *shop) charge(key, user string) *http.Request { return s.send(key, user, s.Secret("payload")) }

func (s *shop) send(key, user, card string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/charges", strings.NewReader(`{"card": "`+card+`"}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User", user)
	r.Header.Set("Authorization", s.Secret("credentials"))
	if key != "" {
		r.Header.Set(httpguard.DefaultHeader, key)
	}
	return r
}

// guard has requests with keys, good ones and all others.
func (s *shop) guard(t *testing.T) {
	config := httpguard.Config{
		Name: "charges", Recovery: consumer.Manual(), OwnerBound: true,
		Scope:  func(r *http.Request) (string, error) { return r.Header.Get("User"), nil },
		Tracer: s.tracer.Tracer("shop"), OnEvent: s.metrics.Consumer, OnAnswer: s.metrics.Request,
	}
	charges, err := httpguard.New(s.store, config)
	require.NoError(t, err)
	code := http.StatusCreated
	endpoint := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", s.Secret("answer's header"))
		w.WriteHeader(code)
		_, _ = w.Write([]byte(s.Secret("answer")))
	})
	ask := func(r *http.Request) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		charges.Middleware(endpoint).ServeHTTP(w, r)
		return w
	}
	refused := func(status int, r *http.Request) {
		t.Helper()
		w := ask(r)
		require.Equal(t, status, w.Code)
		var header strings.Builder
		require.NoError(t, w.Header().Write(&header))
		s.Hear("refusal", header.String()+w.Body.String())
	}
	key, ada, card := s.Secret("key"), s.Secret("scope"), s.Secret("payload")
	require.Equal(t, http.StatusCreated, ask(s.send(key, ada, card)).Code)
	require.Equal(t, "true", ask(s.send(key, ada, card)).Header().Get("Idempotent-Replayed"), "who owns an answer gets it")
	refused(http.StatusUnprocessableEntity, s.charge(key, ada))
	refused(http.StatusNotFound, s.charge(key, s.Secret("scope")))
	refused(http.StatusBadRequest, s.charge("", ada))
	refused(http.StatusBadRequest, s.charge(s.Secret("key")+","+s.Secret("key"), ada))
	refused(http.StatusBadRequest, s.charge("order-"+strings.Repeat("1", 30), ada))
	refused(http.StatusForbidden, s.charge(s.Secret("key"), s.Secret("scope")+" "))
	code = http.StatusInternalServerError
	require.Equal(t, code, ask(s.charge(s.Secret("key"), ada)).Code)

	config.Mode = dedup.Observe
	config.Name = "observed"
	charges, err = httpguard.New(s.store, config)
	require.NoError(t, err)
	for range 2 {
		ask(s.charge(key, ada))
	}
	ask(s.charge("1", ada))
	config.Mode = dedup.Enforce
	charges, err = httpguard.New(s.on(s.away()), config)
	require.NoError(t, err)
	refused(http.StatusServiceUnavailable, s.charge(s.Secret("key"), ada))
}

// ingest has webhooks, signed well and badly.
func (s *shop) ingest(t *testing.T) {
	secret := s.Secret("webhook secret")
	config := webhook.Config{
		Name: "github", Topic: "events", Sender: webhook.GitHub(secret), MaxBodyBytes: 1000,
		Tracer: s.tracer.Tracer("shop"), OnEvent: s.metrics.Consumer, OnAnswer: s.metrics.Webhook,
	}
	events, err := webhook.New(s.store, config)
	require.NoError(t, err)
	post := func(status int, by, id, body string) {
		t.Helper()
		mac := hmac.New(sha256.New, []byte(by))
		_, _ = mac.Write([]byte(body))
		signature := hex.EncodeToString(mac.Sum(nil))
		s.Hide("signature", []byte(signature))
		r := httptest.NewRequest(http.MethodPost, "/?token="+s.Secret("query"), strings.NewReader(body))
		r.Header.Set("X-Hub-Signature-256", "sha256="+signature)
		r.Header.Set("X-GitHub-Delivery", id)
		r.Header.Set("X-GitHub-Event", "push")
		w := httptest.NewRecorder()
		events.ServeHTTP(w, r)
		require.Equal(t, status, w.Code)
		s.Hear("answer to a webhook", w.Body.String())
	}
	id, body := s.Secret("key"), `{"card": "`+s.Secret("payload")+`"}`
	post(http.StatusOK, secret, id, body)
	post(http.StatusOK, secret, id, body)
	post(http.StatusUnauthorized, s.Secret("webhook secret"), id, body)
	post(http.StatusBadRequest, secret, s.Secret("key")+"\n", body)
	post(http.StatusBadRequest, secret, "", body)
	post(http.StatusBadRequest, secret, s.Secret("key"), s.Secret("payload"))
	post(http.StatusRequestEntityTooLarge, secret, id, strings.Repeat(s.Secret("payload"), 100))
	config.Timeout = 100 * time.Millisecond
	events, err = webhook.New(s.on(s.away()), config)
	require.NoError(t, err)
	post(http.StatusServiceUnavailable, secret, s.Secret("key"), body)
}
