package e2e_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// jetStreamBed is a sink and what it publishes to.
type jetStreamBed struct {
	t    *testing.T
	conn *natsgo.Conn
	js   jetstream.JetStream
	to   *sink.Sink
	name string // of the test's stream, and the first part of its subjects
	// owner is the first connection's, which makes the streams, and logged what the sinks say.
	owner  jetstream.JetStream
	logged said
}

// said is what was logged.
type said struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *said) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(line)
}

func (s *said) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

func setupJetStreamSink(t *testing.T, url string, options ...natsgo.Option) *jetStreamBed {
	t.Helper()
	b := &jetStreamBed{t: t, name: "T" + strings.ToUpper(fmt.Sprintf("%x", time.Now().UnixNano()))}
	b.connect(url, options...)
	return b
}

// connect makes a new sink on a new connection, as another process has.
func (b *jetStreamBed) connect(url string, options ...natsgo.Option) {
	b.t.Helper()
	var err error
	b.conn, err = natsgo.Connect(url, append([]natsgo.Option{
		natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.ReconnectWait(20 * time.Millisecond),
		natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}),
	}, options...)...)
	require.NoError(b.t, err)
	b.t.Cleanup(b.conn.Close)
	b.js, err = jetstream.New(b.conn)
	require.NoError(b.t, err)
	if b.owner == nil {
		b.owner = b.js
	}
	b.to, err = sink.New(b.js, sink.Config{PublishTimeout: 2 * time.Second, Logger: slog.New(slog.NewTextHandler(&b.logged, nil))})
	require.NoError(b.t, err)
}

// stream makes a stream for the subjects below its name.
func (b *jetStreamBed) stream(name string, change func(*jetstream.StreamConfig)) jetstream.Stream {
	b.t.Helper()
	config := jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Storage: jetstream.MemoryStorage}
	if change != nil {
		change(&config)
	}
	stream, err := b.js.CreateStream(b.t.Context(), config)
	require.NoError(b.t, err)
	js := b.js
	b.t.Cleanup(func() {
		if js.Conn().IsConnected() {
			_ = js.DeleteStream(b.t.Context(), name)
		}
	})
	return stream
}

// change changes a stream's configuration.
func (b *jetStreamBed) change(stream jetstream.Stream, change func(*jetstream.StreamConfig)) {
	b.t.Helper()
	info, err := stream.Info(b.t.Context())
	require.NoError(b.t, err)
	change(&info.Config)
	_, err = b.owner.UpdateStream(b.t.Context(), info.Config)
	require.NoError(b.t, err)
}

// silence lets a stream that the sink knows stop or begin again to confirm what it stores.
func (b *jetStreamBed) silence(stream jetstream.Stream, silent bool) {
	b.t.Helper()
	b.change(stream, func(c *jetstream.StreamConfig) { c.NoAck = silent })
}

// out is a message of one key, number in the order of its bucket.
func out(topic, key string, number int64) store.Outgoing {
	return store.Outgoing{Number: number, Message: store.Message{
		ID: fmt.Sprintf("%s-%s-%d", topic, key, number), Topic: topic, Key: key, Payload: fmt.Append(nil, number),
	}}
}

func (b *jetStreamBed) publish(messages ...store.Outgoing) []error {
	return b.to.Publish(b.t.Context(), outbox.Page{Origin: "o", Messages: messages, Inherited: true})
}

// stored are the payloads that a stream holds.
func (b *jetStreamBed) stored(stream jetstream.Stream) (payloads []string) {
	b.t.Helper()
	info, err := stream.Info(b.t.Context())
	require.NoError(b.t, err)
	for sequence := max(info.State.FirstSeq, 1); sequence <= info.State.LastSeq; sequence++ {
		one, err := stream.GetMsg(b.t.Context(), sequence)
		if err != nil {
			require.ErrorIs(b.t, err, jetstream.ErrMsgNotFound)
			continue
		}
		payloads = append(payloads, string(one.Data))
	}
	return payloads
}

// fault is whose fault a failure is.
func fault(err error) string {
	switch {
	case err == nil:
		return "nobody's"
	case dedup.ClassOf(err) == dedup.ClassPermanent:
		return "the message's"
	case errors.Is(err, outbox.ErrTopicOutage):
		return "the topic's"
	case errors.Is(err, outbox.ErrOutage):
		return "the broker's"
	}
	return "not said"
}

// commit appends messages in a unit of work of their own.
func commit(t *testing.T, st *memory.Store, messages ...outbox.Message) {
	t.Helper()
	unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID(uuid.New()), Consumer: store.Consumer{Name: "c", Retention: time.Hour}})
	require.NoError(t, err)
	require.NoError(t, outbox.Append(unit.Context(t.Context()), st, messages...))
	require.NoError(t, unit.Commit(t.Context()))
}
