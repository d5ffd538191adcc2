package e2e_test

import (
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
)

func TestJetStream_AQuietBucketIsSearchedOnlyForMessagesThatTheServerMayHaveForgotten(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	takeOver := func(mark string, waited time.Duration) {
		b.forget(url, mark)
		require.NoError(t, b.to.Resume(t.Context(), outbox.Takeover{Origin: "o", Mark: mark, SavedAgo: time.Hour, Quiet: time.Hour - waited}))
	}
	const others = 100
	b.stream("BUSY"+b.name, nil)
	for i := range int64(others) {
		require.NoError(t, b.publish(out("BUSY"+b.name+".a", "", 10+i))[0])
	}
	takeOver("", 0)
	before := b.js.Conn().Stats().InMsgs
	require.NoError(t, b.publish(out("BUSY"+b.name+".a", "", 3))[0])
	require.Less(t, b.js.Conn().Stats().InMsgs-before, uint64(others))

	b.connect(url) // a sink that has just taken over may send only during the first half of a window, which is too brief here
	stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Duplicates = brief })
	require.NoError(t, b.publish(out(b.name+".a", "", 1))[0])
	mark, unsaved := b.to.Mark(0), out(b.name+".a", "", 2)
	require.NoError(t, b.publish(unsaved)[0])
	b.awaitForgetting(unsaved)
	takeOver(mark, time.Minute)
	require.NoError(t, b.publish(unsaved)[0])
	require.Equal(t, []string{"1", "2"}, b.stored(stream))
}
