package subscription_test

import (
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/dedup"
)

func TestCoordinates_ATopicOfAnyLengthHasItsOwnScope(t *testing.T) {
	t.Parallel()
	scope := func(topic string) string {
		msg := message.NewMessage("", nil)
		msg.Metadata = message.Metadata{"topic": topic, "offset": "7"}
		key, err := subscription.Coordinates("topic", "offset").Key(msg)
		require.NoError(t, err)
		key, err = key.Canonical()
		require.NoError(t, err)
		return key.Scope
	}
	fits := strings.Repeat("a", dedup.MaxScopeBytes)
	require.Equal(t, fits, scope(fits))
	require.NotEqual(t, scope(fits+"1"), scope(fits+"2"))
}
