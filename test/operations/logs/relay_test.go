package logs_test

import (
	"context"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// publish runs a relay to NATS.
func (p *program) publish(over *line) (js jetstream.JetStream, stop func()) {
	p.Helper()
	conn, err := natsgo.Connect(brokers.Environment().NATS, natsgo.SetCustomDialer(over),
		natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.ReconnectWait(100*time.Millisecond))
	require.NoError(p, err)
	p.Cleanup(conn.Close)
	js, err = jetstream.New(conn)
	require.NoError(p, err)
	to, err := sink.New(js, sink.Config{})
	require.NoError(p, err)
	relay, err := outbox.NewRelay(p.store, to, outbox.RelayConfig{Logger: p.logger})
	require.NoError(p, err)
	return js, p.start(relay.Run)
}

// make makes the stream of a topic.
func (p *program) make(js jetstream.JetStream, topic string) jetstream.Stream {
	p.Helper()
	stream, err := js.CreateStream(p.Context(), jetstream.StreamConfig{Name: topic, Subjects: []string{topic}})
	require.NoError(p, err)
	p.Cleanup(func() {
		conn, err := natsgo.Connect(brokers.Environment().NATS)
		require.NoError(p, err)
		defer conn.Close()
		js, err := jetstream.New(conn)
		require.NoError(p, err)
		require.NoError(p, js.DeleteStream(context.WithoutCancel(p.Context()), topic))
	})
	return stream
}

// awaitStored waits until so many messages are in a stream.
func (p *program) awaitStored(stream jetstream.Stream, count uint64) {
	p.Helper()
	p.await("messages are published", func() bool {
		info, err := stream.Info(p.Context())
		return err == nil && info.State.Msgs == count
	})
}

func TestLogs_ABrokerThatIsAwayIsTwoLinesOfARelay(t *testing.T) {
	t.Parallel()
	p, over := open(t), new(line)
	topic := p.db.Schema
	js, stop := p.publish(over)
	stream := p.make(js, topic)
	p.send(topic, "1")
	p.awaitStored(stream, 1)
	over.cut()
	p.send(topic, "2")
	p.awaitLines(1)
	over.mend()
	p.awaitLines(2)
	p.awaitStored(stream, 2)
	stop()
	p.outage("outbox: messages can't be published; they wait, and no attempt is counted", "outbox: messages are published again")
}

// As when the service is deployed before the stream.
func TestLogs_AStreamThatIsMissingIsTwoLinesOfARelay(t *testing.T) {
	t.Parallel()
	p := open(t)
	topic := p.db.Schema
	js, stop := p.publish(new(line))
	for _, id := range []string{"1", "2", "3"} {
		p.send(topic, id)
	}
	p.awaitLines(1)
	require.Contains(t, p.lines()[0], "topic "+topic+": ")
	require.Contains(t, p.lines()[0], "create one")
	p.awaitStored(p.make(js, topic), 3)
	p.awaitLines(2)
	stop()
	p.outage("outbox: messages can't be published", "outbox: messages are published again")
}
