package jetstream_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store"
)

// What takes servers that are stopped or set up in a special way is in test/e2e.
func TestSink_APageThatComesAgainIsStoredOnceAndInOrder(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	require.NotEmpty(t, url, "ONCEBOX_NATS_URL must name a NATS with JetStream; run `make test`")
	conn, err := nats.Connect(url, nats.ReconnectBufSize(-1))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	name := "sink-" + uuid.NewString()
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}, Storage: jetstream.MemoryStorage})
	require.NoError(t, err)
	t.Cleanup(func() { _ = js.DeleteStream(context.WithoutCancel(t.Context()), name) })
	to, err := sink.New(js, sink.Config{})
	require.NoError(t, err)

	page := outbox.Page{Origin: "outbox", Bucket: 3}
	for i := range 1000 {
		page.Messages = append(page.Messages, store.Outgoing{Number: int64(i + 1), Message: store.Message{
			ID: uuid.NewString(), Topic: name, Key: fmt.Sprint(i % 10), Headers: map[string]string{"colour": "red"}, Payload: fmt.Append(nil, i),
		}})
	}
	for range 2 {
		require.Equal(t, make([]error, len(page.Messages)), to.Publish(t.Context(), page))
	}
	info, err := stream.Info(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, len(page.Messages), info.State.Msgs)
	next := make(map[string]int)
	for sequence := range uint64(100) {
		one, err := stream.GetMsg(t.Context(), sequence+1)
		require.NoError(t, err)
		require.Equal(t, "red", one.Header.Get("colour"))
		require.Equal(t, "outbox/3", one.Header.Get("Oncebox-Outbox"))
		key := one.Header.Get(sink.HeaderKey)
		require.Equal(t, page.Messages[10*next[key]+int(key[0]-'0')].ID, one.Header.Get(nats.MsgIdHdr))
		next[key]++
	}
}
