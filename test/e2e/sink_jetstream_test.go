package e2e_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

func TestJetStream_AFullStreamOrOneThatIsClosedIsNoFaultOfItsMessages(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	b.stream(b.name, nil)
	large := func(one *store.Outgoing) { one.Payload = make([]byte, 2000) }
	for name, c := range map[string]struct {
		stream  func(*jetstream.StreamConfig)
		message func(*store.Outgoing)
		fault   string
		says    string
	}{
		"Full":        {func(c *jetstream.StreamConfig) { c.MaxMsgs, c.Discard = 1, jetstream.DiscardNew }, nil, "the topic's", "maximum messages exceeded"},
		"FullOfBytes": {func(c *jetstream.StreamConfig) { c.MaxBytes, c.Discard = 3000, jetstream.DiscardNew }, large, "the topic's", "maximum bytes exceeded"},
		"FullSubject": {func(c *jetstream.StreamConfig) {
			c.MaxMsgsPerSubject, c.Discard, c.DiscardNewPerSubject = 1, jetstream.DiscardNew, true
		}, nil, "the topic's", "maximum messages per subject exceeded"},
		"OfCounters":        {func(c *jetstream.StreamConfig) { c.AllowMsgCounter = true }, nil, "the topic's", "counter"},
		"Small":             {func(c *jetstream.StreamConfig) { c.MaxMsgSize = 1000 }, large, "the message's", "message size exceeds maximum allowed"},
		"LongHeaders":       {func(*jetstream.StreamConfig) {}, func(one *store.Outgoing) { one.Headers = map[string]string{"baggage": strings.Repeat("x", 70_000)} }, "the message's", "header size exceeds maximum allowed"},
		"TooLargeForServer": {func(*jetstream.StreamConfig) {}, func(one *store.Outgoing) { one.Payload = make([]byte, 2_000_000) }, "the message's", "maximum payload exceeded"},
		"Missing":           {nil, nil, "the topic's", "no stream takes the topic's subject"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := name + b.name + ".a"
			if c.stream != nil {
				stream := b.stream(name+b.name, c.stream)
				first := out(topic, "", 1)
				if c.message != nil && c.fault == "the topic's" {
					c.message(&first)
				}
				if !stream.CachedInfo().Config.AllowMsgCounter {
					require.NoError(t, b.publish(first)[0])
				}
			}
			refused, works := out(topic, "a", 2), out(b.name+".a", name, 3)
			if c.message != nil {
				c.message(&refused)
			}
			results := b.publish(refused, out(b.name+".a", "a", 4), works)
			require.Equal(t, c.fault, fault(results[0]), "%v", results[0])
			require.ErrorContains(t, results[0], c.says)
			require.ErrorIs(t, results[1], outbox.ErrNotTried)
			require.NoError(t, results[2])
		})
	}
}

func TestJetStream_ATopicThatIsNoSubjectHoldsUpNothingElse(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	b.stream(b.name, nil)
	require.NoError(t, b.to.Resume(t.Context(), outbox.Takeover{Origin: "o"}))
	topics := []string{b.name + ".", "." + b.name, b.name + "..a", b.name + ".a b", b.name + ".a>b", b.name + ".a"}
	var page []store.Outgoing
	for i, topic := range topics {
		page = append(page, out(topic, "", int64(i)))
	}
	results := b.publish(page...)
	for _, err := range results[:4] {
		require.Equal(t, "the message's", fault(err), "%v", err)
	}
	require.Equal(t, noErrors(2), results[4:])
}

func TestJetStream_StreamsThatTakeNothingHoldUpNoOtherAndLoseNothing(t *testing.T) {
	t.Parallel()
	options := &server.Options{}
	running := ownnats.JetStream(t, func(o *server.Options) {
		o.Users = []*server.User{grant("owner", ">"), grant("relay", "$JS.API.>", "OPEN.>", "FULL.>", "MISSING.>")}
		options = o
	})
	b := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("owner", "owner"))
	owner := b.js
	open, full, shut := b.stream("OPEN", nil), b.stream("FULL", func(c *jetstream.StreamConfig) {
		c.MaxMsgs, c.Discard, c.Retention = 5, jetstream.DiscardNew, jetstream.WorkQueuePolicy
	}), b.stream("SHUT", nil)

	st := memory.New()
	const count = 100
	var all []outbox.Message
	for i := range count {
		for _, topic := range []string{"FULL.a", "SHUT.a", "MISSING.a", "OPEN.a"} {
			all = append(all, outbox.Message{Topic: topic, Key: fmt.Sprint(topic, i%30), Payload: fmt.Append(nil, i)})
		}
	}
	commit(t, st, all...)
	b.connect(running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	relay, err := outbox.NewRelay(st, b.to, outbox.RelayConfig{
		PollMax: 20 * time.Millisecond, RetryMin: time.Millisecond, RetryMax: 10 * time.Millisecond, MaxAttempts: 2,
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- relay.Run(ctx) }()
	defer func() { stop(); require.NoError(t, <-done) }()
	holds := func(stream jetstream.Stream, want uint64) {
		t.Helper()
		require.Eventually(t, func() bool {
			info, err := stream.Info(t.Context())
			return err == nil && info.State.Msgs == want
		}, patience, 10*time.Millisecond)
	}
	holds(open, count)

	changed := options.Clone()
	changed.Users = []*server.User{grant("owner", ">"), grant("relay", ">")}
	require.NoError(t, running.ReloadOptions(changed))
	missing, err := owner.CreateStream(t.Context(), jetstream.StreamConfig{Name: "MISSING", Subjects: []string{"MISSING.>"}, Storage: jetstream.MemoryStorage})
	require.NoError(t, err)
	holds(shut, count)
	holds(missing, count)
	require.Eventually(t, func() bool { // somebody reads the queue
		info, err := full.Info(t.Context())
		return err == nil && (info.State.LastSeq == count || full.Purge(t.Context()) != nil)
	}, patience, 20*time.Millisecond)
}

func TestJetStream_ABusyStreamIsNoFaultOfItsMessages(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(o *server.Options) { o.StreamMaxBufferedMsgs = 8 })
	b := setupJetStreamSink(t, running.ClientURL())
	busy := b.stream(b.name, nil)
	left := make([]store.Outgoing, 500)
	for i := range left {
		left[i] = out(b.name+".a", "", int64(i))
	}
	refused := 0
	require.Eventually(t, func() bool {
		var again []store.Outgoing
		for i, err := range b.publish(left...) {
			if err != nil {
				require.Equal(t, "the topic's", fault(err), "%v", err)
				again = append(again, left[i])
			}
		}
		left = again
		refused += len(left)
		return len(left) == 0
	}, patience, time.Millisecond)
	require.NotZero(t, refused, "the stream was never busy")
	require.Len(t, b.stored(busy), 500)
}

func TestJetStream_AFullAccountIsNoFaultOfItsMessages(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(*server.Options) {})
	require.NoError(t, running.GlobalAccount().UpdateJetStreamLimits(map[string]server.JetStreamAccountLimits{
		"": {MaxMemory: 3000, MaxStore: 1 << 20, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1},
	}))
	b := setupJetStreamSink(t, running.ClientURL())
	b.stream("FULL", nil)
	b.stream("OTHER", func(c *jetstream.StreamConfig) { c.Storage = jetstream.FileStorage })
	large := func(number int64) store.Outgoing {
		one := out("FULL.a", "", number)
		one.Payload = make([]byte, 2000)
		return one
	}
	results := b.publish(large(1))
	require.NoError(t, results[0])
	results = b.publish(large(2), out("OTHER.a", "", 3))
	require.Equal(t, "the topic's", fault(results[0]), "%v", results[0])
	require.ErrorContains(t, results[0], "resource limits exceeded for account")
	require.NoError(t, results[1])
}

func TestJetStream_ALostConnectionIsToldFromAClosedOne(t *testing.T) {
	t.Parallel()
	nats := startNATS(t)
	b := setupJetStreamSink(t, nats.url())
	b.stream(b.name, func(c *jetstream.StreamConfig) { c.Storage = jetstream.FileStorage })
	message := out(b.name+".a", "", 1)
	nats.stop()
	require.Eventually(t, func() bool { return !b.conn.IsConnected() }, patience, time.Millisecond)
	err := b.publish(message)[0]
	require.Equal(t, "the broker's", fault(err), "%v", err)
	require.NotContains(t, err.Error(), "MaxReconnects")
	nats.start(t)
	require.Eventually(t, func() bool { return b.publish(message)[0] == nil }, patience, 10*time.Millisecond)
}

func TestJetStream_AConnectionThatIsClosedForGoodEndsTheRelay(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	st := memory.New()
	relay, err := outbox.NewRelay(st, b.to, outbox.RelayConfig{})
	require.NoError(t, err)
	commit(t, st, outbox.Message{Topic: b.name + ".a"})
	b.conn.Close()
	err = relay.Run(t.Context())
	require.ErrorIs(t, err, outbox.ErrClosed)
	require.ErrorContains(t, err, "MaxReconnects")
}

func TestJetStream_HeadersThatNATSWouldChangeFitAtTheirLargest(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	stream := b.stream(b.name, nil)
	one, half := out(b.name+".a", "", 1), strings.Repeat("x", store.MaxHeaderBytes/2-20)
	one.Headers = map[string]string{"trimmed": " " + half + " ", "Заказ": half}
	require.NoError(t, one.Validate(store.DefaultMaxMessageBytes))
	require.Equal(t, noErrors(1), b.publish(one))
	require.Subset(t, map[string]string(b.take(stream, one.Topic, 1)[0].Metadata), one.Headers)
}
