package subscription

import (
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
)

func TestHanging_AtMostTwoHandlersAreLeftBehindAtOnce(t *testing.T) {
	t.Parallel()
	var h hanging
	logged := watermill.NewCaptureLogger()
	log := &Log{LoggerAdapter: logged}
	first, second, next := message.NewMessage("", nil), message.NewMessage("", nil), message.NewMessage("", nil)
	require.True(t, h.leave(log, first))
	require.True(t, h.leave(log, second))
	for _, returns := range []func() bool{first.Ack, second.Nack} {
		require.False(t, h.leave(log, next))
		returns()
		require.True(t, h.leave(log, next))
	}
	require.Len(t, logged.Captured()[watermill.ErrorLogLevel], 2, "that a handler hangs, and that one keeps hanging")
}
