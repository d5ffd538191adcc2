package e2e_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

func TestJetStream_AStreamThatConfirmsNothingIsNamedBeforeItGetsAnything(t *testing.T) {
	t.Parallel()
	b := setupJetStreamSink(t, os.Getenv("ONCEBOX_NATS_URL"))
	silent := b.stream(b.name, func(c *jetstream.StreamConfig) { c.NoAck = true })
	message := out(b.name+".a", "", 1)
	err := b.publish(message)[0]
	require.Equal(t, "the topic's", fault(err), "%v", err)
	require.ErrorContains(t, err, "stream "+b.name+" has NoAck")
	require.Empty(t, b.stored(silent))
	b.silence(silent, false)
	require.NoError(t, b.publish(message)[0])
}

// The server confirms what it does not keep.
func TestJetStream_AStreamThatKeepsOnlyWhatAConsumerIsThereForGetsNothingElse(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Retention, c.Duplicates = jetstream.InterestPolicy, brief })
	read, unread := out(b.name+".read", "", 1), out(b.name+".unread", "", 2)
	lacksConsumer := func(err error) {
		t.Helper()
		require.Equal(t, "the topic's", fault(err), "%v", err)
		require.ErrorContains(t, err, "stream "+b.name+" keeps only what a consumer is there for")
	}
	for _, err := range b.publish(read, unread) {
		lacksConsumer(err)
	}
	_, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "billing", FilterSubject: b.name + ".read"})
	require.NoError(t, err)
	results := b.publish(read, unread)
	require.NoError(t, results[0])
	lacksConsumer(results[1])
	_, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "audit"})
	require.NoError(t, err)
	require.NoError(t, b.publish(unread)[0])
	b.awaitForgetting(unread)
	b.forget(url, "")
	require.Equal(t, make([]error, 2), b.publish(read, unread))
	require.Equal(t, []string{"1", "2"}, b.stored(stream))
	info, err := stream.Info(t.Context())
	require.NoError(t, err)
	require.Equal(t, 2, info.State.Consumers, "the stream would keep messages for the relay")
}

func TestJetStream_MessagesWaitForADuplicateWindow(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	b.stream("FROM"+b.name, nil)
	stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Sources = []*jetstream.StreamSource{{Name: "FROM" + b.name}} })
	require.Zero(t, stream.CachedInfo().Config.Duplicates, "the server has made one up")
	message := out(b.name+".a", "", 1)
	refusal := b.publish(message)[0]
	require.ErrorIs(t, refusal, outbox.ErrTopicOutage)
	require.ErrorContains(t, refusal, "no duplicate window")
	config := stream.CachedInfo().Config
	config.Duplicates = time.Minute
	_, err := b.js.UpdateStream(t.Context(), config)
	require.NoError(t, err)
	require.NoError(t, b.publish(message)[0])
	b.forget(url, "")
	require.NoError(t, b.publish(message)[0])
	require.Equal(t, []string{"1"}, b.stored(stream))
}

func TestJetStream_ALateTakeOverDoublesNothingInAStreamThatWasMadeAgain(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	for name, old := range map[string]bool{"with a mark": false, "with the mark of an older release": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupJetStreamSink(t, url)
			brieflyKnown := func(c *jetstream.StreamConfig) { c.Duplicates = brief }
			b.stream(b.name, brieflyKnown)
			for i := range 20 {
				require.NoError(t, b.publish(out(b.name+".a", "", int64(i)))[0])
			}
			mark := b.to.Mark(0)
			if old {
				mark = `{"` + b.name + `":20}`
			}
			require.NoError(t, b.js.DeleteStream(t.Context(), b.name))
			again := b.stream(b.name, brieflyKnown)
			var page []int64
			for i := range int64(30) {
				page = append(page, 100+i)
				require.NoError(t, b.publish(out(b.name+".a", "", 100+i))[0])
			}
			require.Contains(t, b.logged.String(), "the stream has gone back")
			before := b.stored(again)
			b.awaitForgetting(out(b.name+".a", "", page[len(page)-1]))
			b.forget(url, mark)
			for _, number := range page {
				require.NoError(t, b.publish(out(b.name+".a", "", number))[0])
			}
			require.Equal(t, before, b.stored(again))
		})
	}
}

// So is a stream that has lost what was not synced when the power went.
func TestJetStream_ALateTakeOverDoublesNothingInAStreamThatWasRestored(t *testing.T) {
	t.Parallel()
	nats := startNATS(t)
	b := setupJetStreamSink(t, nats.url())
	stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Storage, c.Duplicates = jetstream.FileStorage, brief })
	publish := func(from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			require.Eventually(t, func() bool { return b.publish(out(b.name+".a", "", int64(i)))[0] == nil }, patience, time.Millisecond)
		}
	}
	publish(0, 10)
	nats.stop()
	backup := t.TempDir()
	require.NoError(t, os.CopyFS(backup, os.DirFS(nats.config.StoreDir)))
	nats.start(t)
	publish(10, 20)
	mark := b.to.Mark(0)
	nats.stop()
	require.NoError(t, os.RemoveAll(nats.config.StoreDir))
	require.NoError(t, os.CopyFS(nats.config.StoreDir, os.DirFS(backup)))
	nats.start(t)

	publish(20, 21) // to the place of number 10
	require.Contains(t, b.logged.String(), "the stream has gone back")
	for i := range 20 {
		_, err := b.js.Publish(t.Context(), b.name+".b", fmt.Append(nil, "another producer's ", i))
		require.NoError(t, err)
	}
	before := b.stored(stream)
	require.Len(t, before, 31)
	b.forget(nats.url(), mark)
	publish(20, 21)
	require.Equal(t, before, b.stored(stream))
}

// An account may store a subject under another name, or let another account have it.
func TestJetStream_TheStreamThatConfirmsCounts(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(o *server.Options) {
		relay, other := server.NewAccount("RELAY"), server.NewAccount("OTHER")
		require.NoError(t, relay.AddMapping("orders", "stored.orders"))
		o.Accounts = []*server.Account{relay, other}
		o.Users = []*server.User{{Username: "relay", Password: "relay", Account: relay}, {Username: "other", Password: "other", Account: other}}
	})
	for _, name := range []string{"RELAY", "OTHER"} {
		account, err := running.LookupAccount(name)
		require.NoError(t, err)
		require.NoError(t, account.EnableJetStream(map[string]server.JetStreamAccountLimits{"": {MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1}}, nil))
	}
	relay, err := running.LookupAccount("RELAY")
	require.NoError(t, err)
	other, err := running.LookupAccount("OTHER")
	require.NoError(t, err)
	require.NoError(t, other.AddServiceExport("abroad", []*server.Account{relay}))
	require.NoError(t, relay.AddServiceImport(other, "abroad", "abroad"))

	owner := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("other", "other"))
	abroad := owner.stream("ABROAD", func(c *jetstream.StreamConfig) { c.Subjects, c.Duplicates = []string{"abroad"}, brief })
	b := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	stored := b.stream("STORED", func(c *jetstream.StreamConfig) { c.Subjects, c.Duplicates = []string{"stored.>"}, brief })
	mapped, imported := out("orders", "", 1), out("abroad", "", 2)
	require.Equal(t, make([]error, 2), b.publish(mapped, imported))
	require.Contains(t, b.logged.String(), "the stream is another account's")
	require.Contains(t, b.logged.String(), "stream=ABROAD")
	b.awaitForgetting(mapped)
	b.awaitForgetting(imported)

	b.connect(running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	require.NoError(t, b.to.Resume(t.Context(), outbox.Takeover{Origin: "o", SavedAgo: time.Hour}))
	require.Equal(t, make([]error, 2), b.publish(mapped, imported))
	require.Equal(t, []string{"1"}, b.stored(stored))
	require.Equal(t, []string{"2", "2"}, owner.stored(abroad), "as was said")
}
