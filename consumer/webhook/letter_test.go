package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

func unverified(sender webhook.Sender) webhook.Sender {
	sender.Signature = webhook.VerifierFunc(func(context.Context, *webhook.Request) error { return nil })
	return sender
}

// letters returns the endpoint's dead letters, whole.
func (b *bed) letters() []store.StoredLetter {
	b.t.Helper()
	letters, err := b.store.ListLetters(b.t.Context(), store.LetterQuery{Consumer: b.config.Name}, 100)
	require.NoError(b.t, err)
	for i, listed := range letters {
		letters[i], err = b.store.FindLetter(b.t.Context(), listed.ID)
		require.NoError(b.t, err)
	}
	return letters
}

func TestIngest_KeepsAnEventThatIsTooLargeForTheOutbox(t *testing.T) {
	t.Parallel()
	b, body := setup(t, unverified(webhook.GitHub()), nil), `{"commits": "`+strings.Repeat("a", 20<<20)+`"}`
	b.stores(0, posting("/", body, "X-GitHub-Delivery", "1", "X-GitHub-Event", "push"))
	letters := b.letters()
	require.Len(t, letters, 1)
	require.Len(t, letters[0].Payload, len(body))
	require.Equal(t, "push", letters[0].Metadata[webhook.HeaderType])
}

// narrowStore has no room for a large dead letter, like DynamoDB.
type narrowStore struct{ *faultyStore }

func (narrowStore) Quarantine(context.Context, store.DeadLetter) error { return store.ErrMessage }

func TestIngest_RefusesAnEventThatFitsNowhere(t *testing.T) {
	t.Parallel()
	b := setup(t, unverified(webhook.GitHub()), nil)
	var err error
	b.Ingest, err = webhook.New(narrowStore{b.store}, b.config)
	require.NoError(t, err)
	b.status(http.StatusRequestEntityTooLarge, posting("/", `"`+strings.Repeat("a", 2<<20)+`"`, "X-GitHub-Delivery", "1"))
}

func TestIngest_KeepsOnlyAVerifiedRequestThatCannotBeRead(t *testing.T) {
	t.Parallel()
	b := setup(t, unverified(webhook.Slack()), nil)
	b.status(http.StatusBadRequest, posting("/", `{"token": "secret", "type": "event_callback"}`))
	require.Len(t, b.letters(), 1)
	require.JSONEq(t, `{"type": "event_callback"}`, string(b.letters()[0].Payload))

	b = setup(t, webhook.MicrosoftGraph("secret"), nil)
	b.status(http.StatusUnauthorized, posting("/", `{"value": [{"clientState": "forged"}]}`))
	b.status(http.StatusBadRequest, posting("/", `{"value": [{"clientState": "forged"}, {"clientState": "secret", "subscriptionId": "s", "id": "1"}]}`))
	require.Empty(t, b.letters())
}

func TestAdyen_AnotherEventWithAKnownIdentityIsALetterThatReachesEveryReader(t *testing.T) {
	t.Parallel()
	const item = `{"notificationItems": [{"NotificationRequestItem":
		{"eventCode": %q, "pspReference": "882", "success": "true", "merchantAccountCode": "shop", "eventDate": %q, "amount": {"value": %d}}}]}`
	b := setup(t, unverified(webhook.Adyen()), nil)
	b.stores(1, posting("/", fmt.Sprintf(item, "AUTHORISATION", "Monday", 700)))
	b.stores(0, posting("/", fmt.Sprintf(item, "AUTHORISATION", "Tuesday", 700)))
	b.stores(1, posting("/", fmt.Sprintf(item, "CAPTURE_FAILED", "Monday", 700)))
	require.Empty(t, b.letters())
	b.stores(0, posting("/", fmt.Sprintf(item, "AUTHORISATION", "Monday", 900)))
	b.stores(0, posting("/", fmt.Sprintf(item, "CAPTURE_FAILED", "Tuesday", 700)))
	letters := b.letters()
	require.Len(t, letters, 2)

	ids := make(map[string]bool)
	for _, letter := range letters {
		order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "it is new"}, Topic: "events"}
		require.False(t, order.ToOwnTopic(letter))
		_, err := b.store.Redrive(t.Context(), order)
		require.NoError(t, err)
	}
	for _, message := range b.stored() {
		ids[message.Headers[webhook.HeaderID]] = true
		require.Empty(t, headers.ParseCopy(message.Headers[headers.Redrive]).Consumer, "the other consumers would skip it")
	}
	require.Len(t, ids, 4)
}

func TestShopify_EachDeliveryOfOneActionIsStoredOnce(t *testing.T) {
	t.Parallel()
	b := setup(t, unverified(webhook.Shopify()), nil)
	delivery := func(id string) *http.Request {
		return posting("/", `{"id": 1}`, "X-Shopify-Event-Id", "action", "X-Shopify-Topic", "products/update", "X-Shopify-Webhook-Id", id)
	}
	b.stores(1, delivery("first"))
	b.stores(1, delivery("second"))
	b.stores(0, delivery("first"))
	require.Equal(t, "7:shopify,0:,6:action,15:products/update", b.stored()[0].Headers[webhook.HeaderID], "v0.7.0 has given it this ID")
	require.NotEqual(t, b.stored()[0].Headers[webhook.HeaderID], b.stored()[1].Headers[webhook.HeaderID])
	require.Empty(t, b.letters())
}

func TestPresets_PublishNoSecret(t *testing.T) {
	t.Parallel()
	for body, sender := range map[string]webhook.Sender{
		`{"value": [{"id": "1", "subscriptionId": "s", "clientState": "secret", "resource": "kept"}]}`: webhook.MicrosoftGraph("secret"),
		`{"token": "secret", "event_id": "1", "event": {"token": "kept"}}`:                             unverified(webhook.Slack()),
		`{"MessageId": "1", "Message": "kept", "UnsubscribeURL": "secret"}`:                            unverified(webhook.SNS(nil, webhook.Certificates{})),
		"id=tr_private": mollie(func() (int, string) {
			return http.StatusOK, `{"id": "tr_1", "status": "paid", "webhookUrl": "https://shop.test/secret", "description": "kept"}`
		}),
	} {
		b := setup(t, sender, nil)
		b.stores(1, posting("/", body))
		require.NotContains(t, b.payloads()[0], "secret", sender.Name)
		require.Contains(t, b.payloads()[0], `"kept"`, sender.Name)
	}
}

func TestPresets_TakeASecretAsAFileHasIt(t *testing.T) {
	t.Parallel()
	const body = `{"id": "1", "event_id": "1", "notificationItems": [{"NotificationRequestItem": {"eventCode": "CAPTURE", "pspReference": "1", "success": "true"}}]}`
	standard := func(secrets ...string) webhook.Sender { return webhook.StandardWebhooks("acme", secrets...) }
	for _, preset := range []func(...string) webhook.Sender{webhook.Stripe, webhook.Adyen, webhook.GitHub, webhook.GitLab, webhook.Slack, standard} {
		const secret = "00112233445566778899aabbccddeeff"
		for _, saved := range []string{secret + "\n", secret + "\r\n", "\ufeff" + secret, " " + secret + " "} {
			b := setup(t, preset(saved), func(c *webhook.Config) { c.Now = nil })
			b.stores(1, consumertest.Sign(t, preset(secret), posting("/", body, "X-GitHub-Delivery", "1", "Idempotency-Key", "1")))
		}
		for saved, cause := range map[string]string{"\n": "is empty", "\xff\xfe0\x000\x00": "UTF-16"} {
			_, err := webhook.New(setup(t, preset(secret), nil).store, webhook.Config{Name: "endpoint", Topic: "events", Sender: preset(saved)})
			require.ErrorContains(t, err, cause)
		}
	}
}
