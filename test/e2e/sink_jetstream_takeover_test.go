package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// brief is how long a server knows ids in these tests.
const brief = 100 * time.Millisecond

// awaitForgetting waits until the server no longer knows a message's id. It sends that id with a condition that never
// holds: the server answers for a duplicate first, and stores nothing either way.
func awaitForgetting(t *testing.T, js jetstream.JetStream, subject, id string) {
	t.Helper()
	require.Eventually(t, func() bool {
		probe := &natsgo.Msg{Subject: subject, Header: natsgo.Header{jetstream.MsgIDHeader: {id}, jetstream.ExpectedLastMsgIDHeader: {"of no message"}}}
		_, err := js.PublishMsg(t.Context(), probe)
		_, refused := errors.AsType[*jetstream.APIError](err)
		return refused
	}, patience, brief/4)
}

func (b *jetStreamBed) awaitForgetting(one store.Outgoing) {
	b.t.Helper()
	awaitForgetting(b.t, b.owner, one.Topic, one.ID)
}

// forget lets the bucket of publish be taken over by a new process, so late that the server does not know
// what was published.
func (b *jetStreamBed) forget(url, mark string) {
	b.t.Helper()
	b.connect(url)
	require.NoError(b.t, b.to.Resume(b.t.Context(), outbox.Takeover{Origin: "o", Mark: mark, SavedAgo: time.Hour}))
}

func TestJetStream_ALateTakeOverDoublesNothingThatIsLeftInAWorkQueue(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	for name, marked := range map[string]bool{"by the mark": true, "by the time": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupJetStreamSink(t, url)
			queue := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Retention, c.Duplicates = jetstream.WorkQueuePolicy, brief })
			require.NoError(t, b.publish(out(b.name+".a", "other", 1))[0])
			mark := ""
			if marked {
				mark = b.to.Mark(0)
			}
			var page []store.Outgoing
			for i := range 100 {
				page = append(page, out(b.name+".a", fmt.Sprint("key-", i%7), int64(i+2)))
			}
			require.Equal(t, make([]error, 100), b.publish(page...))
			require.NoError(t, queue.DeleteMsg(t.Context(), 3)) // as an ack does
			before := b.stored(queue)
			b.awaitForgetting(page[len(page)-1])

			b.forget(url, mark)
			page = append(page, out(b.name+".a", "key-1", 200))
			require.Equal(t, make([]error, 101), b.publish(page...))
			require.Equal(t, append(before, "3", "200"), b.stored(queue), "what was acked comes again")
		})
	}
}

// Such a message comes again when the new owner has passed all else that was left.
func TestJetStream_ALateTakeOverDoublesNothingThatWasParked(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	stream := b.stream(b.name, func(c *jetstream.StreamConfig) { c.Duplicates = brief })
	mark := b.to.Mark(0)
	parked := out(b.name+".a", "a", 1)
	require.NoError(t, b.publish(parked)[0])
	b.awaitForgetting(parked)

	b.forget(url, mark)
	require.NoError(t, b.to.Publish(t.Context(), outbox.Page{Origin: "o", Messages: []store.Outgoing{parked}})[0])
	require.Equal(t, []string{"1"}, b.stored(stream))
}

func TestJetStream_ALateTakeOverLeavesTheLastValueTheLast(t *testing.T) {
	t.Parallel()
	url := os.Getenv("ONCEBOX_NATS_URL")
	b := setupJetStreamSink(t, url)
	balances := b.stream(b.name, func(c *jetstream.StreamConfig) { c.MaxMsgsPerSubject, c.Duplicates = 1, brief })
	mark := b.to.Mark(0)
	first, second, third := out(b.name+".a", "a", 1), out(b.name+".a", "a", 2), out(b.name+".a", "a", 3)
	require.Equal(t, make([]error, 2), b.publish(first, second))
	b.awaitForgetting(second)

	b.forget(url, mark)
	require.NoError(t, b.publish(first)[0]) // the second comes with the next page
	require.Equal(t, []string{"2"}, b.stored(balances))
	require.Equal(t, make([]error, 2), b.publish(second, third))
	require.Equal(t, []string{"3"}, b.stored(balances))
}

func TestJetStream_WhatTwoRelaysSendAtOnceIsStoredOnceAndFailsForNone(t *testing.T) {
	t.Parallel()
	_, url := ownnats.JetStreams(t)
	b := setupJetStreamSink(t, url)
	var replicated jetstream.Stream
	require.Eventually(t, func() (made bool) { // the servers elect a leader first
		var err error
		replicated, err = b.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "R", Subjects: []string{"R.>"}, Replicas: 3})
		return err == nil
	}, patience, 50*time.Millisecond)
	page := make([]store.Outgoing, 1000)
	for i := range page {
		page[i] = out("R.a", "", int64(i))
	}
	first := b.js
	b.connect(url)
	results := make(chan []error, 2)
	for _, js := range []jetstream.JetStream{first, b.js} {
		to, err := sink.New(js, sink.Config{PublishTimeout: patience}) // a slow machine is no outage
		require.NoError(t, err)
		go func() { results <- to.Publish(t.Context(), outbox.Page{Messages: page}) }()
	}
	require.Equal(t, make([]error, len(page)), <-results)
	require.Equal(t, make([]error, len(page)), <-results)
	info, err := replicated.Info(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, len(page), info.State.Msgs)
}

// An outage may last longer than the server knows ids.
func TestJetStream_AnAnswerThatIsLostDoublesNothingAndConcernsNoOtherStream(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(o *server.Options) {
		o.Users = []*server.User{grant("owner", ">"), grant("relay", "SILENT.>", "OPEN.>", "$JS.API.STREAM.NAMES", "$JS.API.*.*.SILENT", "$JS.API.CONSUMER.*.SILENT.>", "$JS.API.CONSUMER.MSG.NEXT.SILENT.>")}
	})
	b := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("owner", "owner"))
	silent := b.stream("SILENT", func(c *jetstream.StreamConfig) { c.Duplicates = brief })
	b.stream("OPEN", func(c *jetstream.StreamConfig) { c.Duplicates = brief })
	b.connect(running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	publish := func(first, second int64) []error {
		return b.to.Publish(t.Context(), outbox.Page{Origin: "o", Messages: []store.Outgoing{out("SILENT.a", "", first), out("OPEN.a", "", second)}})
	}
	require.Equal(t, make([]error, 2), publish(1, 2))
	b.silence(silent, true)
	results := publish(3, 4)
	require.Equal(t, "the topic's", fault(results[0]), "%v", results[0])
	require.ErrorIs(t, results[0], outbox.ErrOutage, "it may be published")
	require.NoError(t, results[1])
	b.silence(silent, false)
	b.awaitForgetting(out("SILENT.a", "", 3))
	require.Equal(t, make([]error, 2), publish(3, 5))
	info, err := silent.Info(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 2, info.State.LastSeq)
}
