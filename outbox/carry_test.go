package outbox_test

import (
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestWithIncoming_NoInheritedHeaderMakesAMessageInvalid(t *testing.T) {
	t.Parallel()
	came := message.NewMessage("1", nil)
	came.Metadata = message.Metadata{"correlation_id": "two\nlines", "baggage": strings.Repeat("x", store.MaxHeaderBytes), "traceparent": "kept"}
	event, err := outbox.Config{}.Encode(outbox.WithIncoming(t.Context(), came), "invoices", message.NewMessage("", nil))
	require.NoError(t, err)
	require.Equal(t, map[string]string{"traceparent": "kept"}, event.Headers)
}
