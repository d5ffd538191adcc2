package consumertest_test

import (
	"crypto/sha512"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/store/memory"
)

func TestSign_MakesARequestThatOnlyItsSendersEndpointAccepts(t *testing.T) {
	t.Parallel()
	const at, event = "https://shop.example/hook", `{"id": "e1", "type": "paid", "text": "{time}"}`
	own := func(by webhook.Verifier) webhook.Sender {
		return webhook.Sender{Name: "own", Signature: by, Events: webhook.OneEvent{ID: []webhook.Place{{Field: "id"}}}}
	}
	like := func(sender webhook.Sender) webhook.Sender { return own(sender.Signature) }
	for name, one := range map[string]struct {
		sender func(secret string) webhook.Sender
		body   string
	}{
		"stripe":   {func(s string) webhook.Sender { return webhook.Stripe(s) }, event},
		"standard": {func(s string) webhook.Sender { return webhook.StandardWebhooks("own", s) }, event},
		"adyen": {func(s string) webhook.Sender { return webhook.Adyen(s) }, `{"notificationItems": [{"NotificationRequestItem": {"eventCode": "AUTHORISATION",
			"pspReference": "p1", "success": "true", "merchantAccountCode": "shop", "amount": {"value": 10000000, "currency": "EUR"}}}]}`},
		"twilio's form": {func(s string) webhook.Sender { return webhook.Twilio(at, s) }, "AccountSid=a1&MessageSid=m1&MessageStatus=sent"},
		"twilio's JSON": {func(s string) webhook.Sender { return like(webhook.Twilio(at, s)) }, event},
		"hubspot":       {func(s string) webhook.Sender { return like(webhook.HubSpot(at, s)) }, event},
		"github":        {func(s string) webhook.Sender { return like(webhook.GitHub(s)) }, event},
		"gitlab":        {func(s string) webhook.Sender { return like(webhook.GitLab(s)) }, event},
		"shopify":       {func(s string) webhook.Sender { return like(webhook.Shopify(s)) }, event},
		"slack":         {func(s string) webhook.Sender { return like(webhook.Slack(s)) }, event},
		"query":         {func(s string) webhook.Sender { return own(webhook.Token{Query: "key", Values: []string{s}}) }, event},
		"hmac": {func(s string) webhook.Sender {
			return own(webhook.HMAC{Secrets: []string{s}, Header: "Sum", Hash: sha512.New, Signed: "{body}{time}", TimeHeader: "At", Milliseconds: true})
		}, event},
	} {
		t.Run(name, func(t *testing.T) {
			const ours, other = "aaaabbbbccccdddd0000111122223333", "44445555666677778888999900001111"
			endpoint, err := webhook.New(memory.New(), webhook.Config{Name: "hook", Topic: "events", Sender: one.sender(ours)})
			require.NoError(t, err)
			for secret, want := range map[string]int{ours: http.StatusOK, other: http.StatusUnauthorized} {
				request, answer := httptest.NewRequest(http.MethodPost, "/hook?shop=1", strings.NewReader(one.body)), httptest.NewRecorder()
				endpoint.ServeHTTP(answer, consumertest.Sign(t, one.sender(secret), request))
				require.Equal(t, want, answer.Code)
			}
		})
	}
}

func TestSign_RefusesASenderWithoutASharedSecret(t *testing.T) {
	t.Parallel()
	test, ended := &ending{TB: t}, make(chan struct{})
	go func() {
		defer close(ended)
		consumertest.Sign(test, webhook.SendGrid("key"), httptest.NewRequest(http.MethodPost, "/", nil))
	}()
	<-ended
	require.Contains(t, test.how, "replace that with a webhook.Token")
}
