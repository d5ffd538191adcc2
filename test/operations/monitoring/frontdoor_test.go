package monitoring_test

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
)

// takeWebhooks has a sender that tells of each event twice.
func (s *service) takeWebhooks() {
	const secret = "Bearer secret"
	ingest, err := webhook.New(s.store, webhook.Config{
		Name: "deliveries", Topic: "deliveries", OnEvent: s.metrics.Consumer, OnAnswer: s.metrics.Webhook,
		Sender: webhook.CloudEvents(webhook.Token{Header: "Authorization", Values: webhook.Secrets{secret}}),
	})
	require.NoError(s.t, err)
	s.often(often, func(ctx context.Context) {
		id := news()
		for range 2 {
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("{}"))
			for name, value := range map[string]string{"Authorization": secret, "Ce-Id": id, "Ce-Source": "/courier", "Ce-Type": "delivered"} {
				request.Header.Set(name, value)
			}
			ingest.ServeHTTP(httptest.NewRecorder(), request)
		}
	})
}

// refuseWebhooks has a sender whose secret the endpoint lacks.
func (s *service) refuseWebhooks() {
	ingest, err := webhook.New(s.store, webhook.Config{Name: "payments", Topic: "payments", OnAnswer: s.metrics.Webhook, Sender: webhook.Stripe("whsec_former")})
	require.NoError(s.t, err)
	s.often(often, func(ctx context.Context) {
		ingest.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("{}")))
	})
}

// takeRequests has a client that sends each request twice.
func (s *service) takeRequests() {
	guard, err := httpguard.New(s.store, httpguard.Config{
		Name: "checkout", Scope: httpguard.Everyone, Recovery: consumer.Manual(), OnEvent: s.metrics.Consumer, OnAnswer: s.metrics.Request,
	})
	require.NoError(s.t, err)
	handler := guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }))
	s.often(often, func(ctx context.Context) {
		key := rand.Text()
		for range 2 {
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("{}"))
			request.Header.Set(httpguard.DefaultHeader, key)
			handler.ServeHTTP(httptest.NewRecorder(), request)
		}
	})
}
