package nats

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/flow"
)

// delivered returns a delivery as the server addresses it.
func delivered(times, inStream, inDurable int) *nats.Msg {
	return &nats.Msg{Sub: &nats.Subscription{}, Reply: fmt.Sprintf("$JS.ACK.ORDERS.billing.%d.%d.%d.1.0", times, inStream, inDurable)}
}

func TestAgain_IsSetForARedeliveryOnly(t *testing.T) {
	t.Parallel()
	for times, again := range map[int]bool{1: false, 2: true} {
		msg := delivered(times, 7, 9)
		one := &worker{open: []*nats.Msg{msg}}
		require.Equal(t, again, flow.NoteOf(one.message(t.Context(), msg)).Again)
		inLane, err := (&turn{open: map[uint64]*delivery{}}).admit(delivered(times, 7, 1))
		require.NoError(t, err)
		require.Equal(t, again, inLane.again)
	}
}

func TestAgain_OutlivesAResetOnlyIfTheLastReaderLeftMessages(t *testing.T) {
	t.Parallel()
	for name, takeover := range map[string]struct {
		first   *nats.Msg
		pending int
		again   []bool // of the messages 6, 7 and 8
	}{
		"it left in order":            {delivered(1, 7, 1), 1, []bool{false, false, false}},
		"a new message follows it":    {delivered(1, 7, 7), 2, []bool{true, false, false}},
		"its messages are sent again": {delivered(2, 6, 8), 2, []bool{true, true, false}},
	} {
		at, err := takeover.first.Metadata()
		require.NoError(t, err)
		now := &jetstream.ConsumerInfo{NumAckPending: takeover.pending, Delivered: jetstream.SequenceInfo{Stream: 7}}
		next := &turn{doubted: leftBehind(at, now), open: map[uint64]*delivery{}}
		for i, again := range takeover.again {
			one, err := next.admit(delivered(1, 6+i, 1+i))
			require.NoError(t, err)
			require.Equal(t, again, flow.NoteOf(messageOf(t.Context(), one, 1)).Again, name)
		}
	}
}

func TestWorker_KeepsFromTheHandlerWhatItHasHandedBack(t *testing.T) {
	t.Parallel()
	first, second := delivered(1, 7, 9), delivered(1, 8, 10)
	one := &worker{open: []*nats.Msg{first}}
	require.NotNil(t, one.message(t.Context(), first))
	require.Nil(t, one.message(t.Context(), second))
}
