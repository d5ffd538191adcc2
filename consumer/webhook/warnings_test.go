package webhook_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func warningsTo(log *bytes.Buffer) func(*webhook.Config) {
	return func(c *webhook.Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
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
