package webhook_test

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
)

func TestSlack_ChallengeIsAnsweredWhenItIsSigned(t *testing.T) {
	t.Parallel()
	p := peers()["slack"]
	b := setup(t, p.sender, nil)
	body := `{"type": "url_verification", "challenge": "3eZbrw1a"}`
	require.Equal(t, "3eZbrw1a", b.status(http.StatusOK, p.with(body, "", 0)).Body.String())
	require.Empty(t, b.status(http.StatusUnauthorized, p.with(body, "", foreign)).Body.String())
	require.Empty(t, b.stored())
}

func TestShopify_TopicsAndNamedSubscriptionsOfOneEventAreApart(t *testing.T) {
	t.Parallel()
	p := peers()["shopify"]
	b := setup(t, p.sender, nil)
	for _, change := range []struct{ header, value string }{
		{"X-Shopify-Topic", "orders/create"}, {"X-Shopify-Topic", "orders/updated"}, {"X-Shopify-Name", "big-orders"},
		{"X-Shopify-Name", "other"}, {"X-Shopify-Shop-Domain", "other.myshopify.com"},
	} {
		for range 2 {
			request := p.request("e-1")
			request.Header.Set(change.header, change.value)
			b.status(http.StatusOK, request)
		}
	}
	require.Len(t, b.stored(), 5)
}

func TestStripe_AccountsAreApart(t *testing.T) {
	t.Parallel()
	p := peers()["stripe"]
	b := setup(t, p.sender, nil)
	for _, body := range []string{`{"id": "evt_1"}`, `{"id": "evt_1", "account": "acct_1"}`, `{"id": "evt_1", "account": "acct_2"}`} {
		b.status(http.StatusOK, p.with(body, "", 0))
		b.status(http.StatusOK, p.with(body, "", 0))
	}
	require.Len(t, b.stored(), 3)
}

func TestAdyen_DuplicateWithAnotherDateIsOne(t *testing.T) {
	t.Parallel()
	p := peers()["adyen"]
	b := setup(t, p.sender, nil)
	body := p.body("e-1", 0)
	b.status(http.StatusOK, p.with(body, "", 0))
	b.status(http.StatusOK, p.with(strings.Replace(body, "12:00:00", "12:00:09", 1), "", 0))
	require.Len(t, b.stored(), 1)
}

func TestGitLab_SigningTokenGivesTheSameIDs(t *testing.T) {
	t.Parallel()
	b := setup(t, peers()["gitlab"].sender, nil)
	b.status(http.StatusOK, peers()["gitlab"].request("e-1"))
	b.config.Sender = webhook.StandardWebhooks("gitlab", ours...)
	b.restart()
	b.status(http.StatusOK, peers()["standard webhooks"].request("e-1"))
	require.Len(t, b.stored(), 1)
}

func TestTwilio_FormsAreSignedFieldByField(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.Twilio("https://example.com/hook", ours...), nil)
	request := func(form url.Values, body string) *http.Request {
		signed := "https://example.com/hook"
		for _, name := range []string{"Media", "MessageSid", "MessageStatus"} { // in order
			signed += strings.Join(append([]string{""}, form[name]...), name)
		}
		r := httptest.NewRequest(http.MethodPost, "/hook", strings.NewReader(body))
		r.Header.Set("X-Twilio-Signature", inBase64(mac(sha1.New, ours[0], signed)))
		return r
	}
	sent := url.Values{"MessageSid": {"SM1"}, "MessageStatus": {"sent"}, "Media": {"a b", "c"}}
	for range 2 {
		b.status(http.StatusOK, request(sent, sent.Encode()))
	}
	delivered := url.Values{"MessageSid": {"SM1"}, "MessageStatus": {"delivered"}}
	b.status(http.StatusOK, request(delivered, delivered.Encode()))
	require.Equal(t, []string{sent.Encode(), delivered.Encode()}, b.payloads())

	b.status(http.StatusUnauthorized, request(sent, delivered.Encode()))
	b.status(http.StatusUnauthorized, request(nil, ""))
	b.status(http.StatusUnauthorized, request(nil, "%zz"))
}

func TestCloudEvents_ConsumersFindTheAttributesInEachMode(t *testing.T) {
	t.Parallel()
	p := peers()["cloudevents"]
	b := setup(t, p.sender, nil)
	b.status(http.StatusOK, p.request("e-1"))
	binary := p.with("anything", "", 0)
	for name, value := range map[string]string{"Content-Type": "text/plain", "ce-source": "/caf%C3%A9", "ce-id": "e-1", "ce-type": "order", "ce-specversion": "1.0"} {
		binary.Header.Set(name, value)
	}
	b.status(http.StatusOK, binary)
	keys := make(map[string]bool)
	for _, one := range b.stored() {
		received := message.NewMessage("", one.Payload)
		received.Metadata = one.Headers
		key, err := consumer.CloudEvent().Key(received)
		require.NoError(t, err)
		keys[key.ID] = true
		require.Equal(t, "order", one.Headers[webhook.HeaderType])
	}
	require.Equal(t, map[string]bool{"5:/shop,3:e-1": true, "6:/café,3:e-1": true}, keys)

	xml := p.request("e-3")
	xml.Header.Set("Content-Type", "application/cloudevents+xml")
	b.status(http.StatusBadRequest, xml)
}

func TestOwnSender_IsDescribedWithoutCode(t *testing.T) {
	t.Parallel()
	acme := webhook.Sender{
		Name: "acme",
		Signature: webhook.HMAC{
			Secrets: ours, Header: "X-Acme-Signature", Prefix: "s=", Base64: true, Signed: "{time}|{body}|", TimeHeader: "X-Acme-Signed-At",
		},
		Events:  webhook.OneEvent{ID: []webhook.Place{{Field: "order.number"}, {Header: "X-Acme-Step"}}, Type: webhook.Place{Field: "kind"}},
		Resends: 24 * time.Hour,
	}
	b := setup(t, acme, nil)
	request := func(step string) *http.Request {
		body := `{"order": {"number": 17}, "kind": "paid"}`
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
		r.Header.Set("X-Acme-Signed-At", fmt.Sprint(noon.Unix()))
		r.Header.Set("X-Acme-Signature", "s="+inBase64(mac(sha1.New, ours[0], fmt.Sprintf("%d|%s|", noon.Unix(), body))))
		r.Header.Set("X-Acme-Step", step)
		return r
	}
	b.status(http.StatusUnauthorized, request("1")) // SHA-256 unless it is said
	acme.Signature = webhook.HMAC{
		Secrets: ours, Header: "X-Acme-Signature", Prefix: "s=", Base64: true, Hash: sha1.New, Signed: "{time}|{body}|", TimeHeader: "X-Acme-Signed-At",
	}
	b.config.Sender = acme
	b.restart()
	b.status(http.StatusOK, request("1"))
	b.status(http.StatusOK, request("1"))
	b.status(http.StatusOK, request("2"))
	b.status(http.StatusBadRequest, request(""))
	stored := b.stored()
	require.Len(t, stored, 2)
	require.Equal(t, "4:acme,0:,2:17,1:1", stored[0].Headers[webhook.HeaderID])
	require.Equal(t, "paid", stored[0].Headers[webhook.HeaderType])
}

func TestOwnSender_IsCheckedWhenItIsMade(t *testing.T) {
	t.Parallel()
	b := setup(t, peers()["stripe"].sender, nil)
	good := webhook.HMAC{Secrets: ours, Header: "X-Signature"}
	id := []webhook.Place{{Field: "id"}}
	for fault, sender := range map[string]webhook.Sender{
		"Header: is empty":              {Signature: webhook.HMAC{Secrets: ours}, Events: webhook.OneEvent{ID: id}},
		"does not have {body} once":     {Signature: webhook.HMAC{Secrets: ours, Header: "S", Signed: "body"}, Events: webhook.OneEvent{ID: id}},
		"TimeHeader: goes with {time}":  {Signature: webhook.HMAC{Secrets: ours, Header: "S", TimeHeader: "T"}, Events: webhook.OneEvent{ID: id}},
		"ID: no place is given":         {Signature: good, Events: webhook.OneEvent{}},
		"ID: a place is empty":          {Signature: good, Events: webhook.OneEvent{ID: []webhook.Place{{}}}},
		`"attempt" in a key part's nam`: {Signature: good, Events: webhook.OneEvent{ID: []webhook.Place{{Header: "X-Attempt"}}}},
	} {
		sender.Name = "acme"
		_, err := webhook.New(b.store, webhook.Config{Name: "endpoint", Topic: "events", Sender: sender})
		require.ErrorContains(t, err, fault)
	}
}

func TestAdyen_ACaptureThatIsMadeAgainIsNews(t *testing.T) {
	t.Parallel()
	p := peers()["adyen"]
	b := setup(t, p.sender, nil)
	key, err := hex.DecodeString(secrets[0])
	require.NoError(t, err)
	for _, one := range []struct {
		code, reason string
		stored       int
	}{
		{"CAPTURE", "", 1}, {"CAPTURE_FAILED", "technical", 2}, {"CAPTURE", "corrected", 2}, {"CAPTURE_FAILED", "not recaptured", 2},
		{"CAPTURE", "Transaction Recaptured", 3}, {"CAPTURE", "Transaction Recaptured", 3}, {"CAPTURE", "Transaction Auto-recaptured", 3},
	} {
		signature := inBase64(mac(sha256.New, string(key), "c-1:p-1:Shop:order:1130:EUR:"+one.code+":true"))
		b.status(http.StatusOK, p.with(fmt.Sprintf(`{"notificationItems": [{"NotificationRequestItem": {"additionalData": {"hmacSignature": %q},
			"pspReference": "c-1", "originalReference": "p-1", "merchantAccountCode": "Shop", "merchantReference": "order",
			"amount": {"value": 1130, "currency": "EUR"}, "eventCode": %q, "reason": %q, "success": "true"}}]}`, signature, one.code, one.reason), "", 0))
		require.Len(t, b.stored(), one.stored, one)
	}
}
