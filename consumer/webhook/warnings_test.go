package webhook_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func warningsTo(log *bytes.Buffer) func(*webhook.Config) {
	return func(c *webhook.Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
}

func TestIngest_WarnsOfADuplicateThatMayBeAReturnToAnEarlierState(t *testing.T) {
	t.Parallel()
	unsigned := func(sender webhook.Sender) webhook.Sender {
		sender.Signature = webhook.VerifierFunc(func(context.Context, *webhook.Request) error { return nil })
		return sender
	}
	const item = `{"notificationItems": [{"NotificationRequestItem":
		{"eventCode": %q, "pspReference": "private", "success": "true", "merchantAccountCode": "shop"}}]}`
	for _, c := range []struct {
		sender webhook.Sender
		body   string
		warns  bool
	}{
		{mollie(func() (int, string) { return http.StatusOK, `{"id": "tr_private", "status": "paid"}` }), "id=tr_private", true},
		{unsigned(webhook.Twilio("https://shop.test/")), "MessageSid=private&MessageStatus=sent", true},
		{unsigned(webhook.Adyen()), fmt.Sprintf(item, "CAPTURE_FAILED"), true},
		{unsigned(webhook.Adyen()), fmt.Sprintf(item, "AUTHORISATION"), false},
	} {
		var log bytes.Buffer
		b := setup(t, c.sender, warningsTo(&log))
		b.status(http.StatusOK, posting("/", c.body))
		require.NotContains(t, log.String(), "earlier state")
		b.status(http.StatusOK, posting("/", c.body))
		require.Equal(t, c.warns, strings.Contains(log.String(), "earlier state"), c.body)
		require.NotContains(t, log.String(), "private")
	}
}

func TestMollie_WarnsOfCallsThatFindNoPayment(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	b := setup(t, mollie(nil), warningsTo(&log))
	b.status(http.StatusUnauthorized, posting("/", "id=ord_1"))
	require.NotContains(t, log.String(), "refused")
	b.status(http.StatusUnauthorized, posting("/", "id=tr_unknown"))
	require.Contains(t, log.String(), "secret path")
}
