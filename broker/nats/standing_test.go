package nats

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/horizon"
)

// The first look has read the stream before message 11 came, and the durable after it.
func TestGapBetween_CountsOnlyWhatTheStreamLacks(t *testing.T) {
	t.Parallel()
	last := horizon.Mark{Topic: "made", Next: map[int32]int64{0: 5}, Acks: 4, Unread: 7, Last: 10}
	for deleted := range int64(2) {
		stream := &jetstream.StreamInfo{State: jetstream.StreamState{FirstSeq: 1, LastSeq: 11, Msgs: uint64(11 - deleted)}}
		now := horizon.Standing{Unread: new(7 - deleted), Mark: horizon.Mark{Acks: 4, Last: 11}}
		require.Equal(t, deleted, gapBetween(last, now, stream, 5, true).Count)
	}
}
