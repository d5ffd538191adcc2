package membroker_test

import (
	"cmp"
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/membroker"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/memlog"
	"github.com/oncebox/oncebox/internal/reach"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const (
	group, topic = "billing", "orders"
	keeps        = 7 * 24 * time.Hour
)

var service = broker.Service{Logger: slog.New(slog.DiscardHandler)}

// bed is a log in simulated time. A test fails if a goroutine outlives its connections.
type bed struct {
	*memlog.Log
	t           *testing.T
	concurrency int
}

func simulate(t *testing.T, concurrency int, test func(*testing.T, bed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, bed{memlog.New(keeps), t, concurrency}) })
}

func withAndWithoutOrder(t *testing.T, test func(*testing.T, bed)) {
	t.Helper()
	t.Run("in lanes", func(t *testing.T) { simulate(t, 1, test) })
	t.Run("without order", func(t *testing.T) { simulate(t, 0, test) })
}

// send stores messages whose ordering key is the first letter of their ID.
func (b bed) send(ids ...string) {
	for _, id := range ids {
		b.Send(topic, memlog.Message{ID: id, Payload: []byte(id)})
	}
}

type process struct {
	*memlog.Client
	t          *testing.T
	connection broker.Connection
	messages   <-chan *message.Message
}

func (b bed) connect() *process {
	client := b.Client()
	connection, err := membroker.Connect(client, service)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = connection.Close() })
	return &process{Client: client, t: b.t, connection: connection}
}

func (b bed) start() *process { return b.startWith(feedback.Subscription{}) }

func (b bed) startWith(told feedback.Subscription) *process {
	p := b.connect()
	var err error
	p.messages, err = p.connection.Subscribe(feedback.WithSubscription(context.Background(), told), broker.Subscription{
		Group: group, Topic: topic, Concurrency: b.concurrency, Unordered: b.concurrency == 0, OrderingKey: func(msg *message.Message) string { return msg.UUID[:1] },
	})
	require.NoError(b.t, err)
	synctest.Wait()
	return p
}

// next returns nil if no message comes in a minute.
func (p *process) next() *message.Message {
	select {
	case msg := <-p.messages:
		return msg
	case <-time.After(time.Minute):
		return nil
	}
}

func (p *process) ackAll() (ids []string) {
	for msg := p.next(); msg != nil; msg = p.next() {
		ids = append(ids, msg.UUID)
		msg.Ack()
	}
	return ids
}

func (p *process) stop() { require.NoError(p.t, p.connection.Close()) }

func TestSubscribe_AStandbyTakesOverAfterAStop(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		reader, standby := b.start(), b.start()
		b.send("a1", "a2")
		require.Nil(t, standby.next())
		reader.next().Ack()
		reader.stop()
		require.Equal(t, []string{"a2"}, standby.ackAll())
	})
}

func TestSubscribe_TheMessageOfAKilledProcessComesAgainAsASuspect(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		reader, standby := b.start(), b.start()
		b.send("a1")
		first := reader.next()
		require.False(t, flow.NoteOf(first).Again)
		reader.Cut()
		first.Payload[0] = 'x'
		first.Ack()
		again := standby.next()
		require.Equal(t, "a1", string(again.Payload))
		require.True(t, flow.NoteOf(again).Again)
		again.Ack()
		b.send("a2")
		require.False(t, flow.NoteOf(standby.next()).Again)
		standby.Cut()
		require.Nil(t, reader.next())
	})
}

func TestSubscribe_AnAckDuringAnOutageIsLost(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		p, began := b.start(), time.Now()
		b.send("a1")
		msg := p.next()
		b.SetAway(true)
		msg.Ack()
		b.send("a2")
		require.Nil(t, p.next())
		_, err := membroker.Connect(b.Client(), service)
		require.True(t, reach.IsDown(err))
		b.SetAway(false)
		require.False(t, p.HasReadSince(t.Context(), group, topic, began.Add(-time.Hour)))
		require.Equal(t, []string{"a1", "a2"}, p.ackAll())
		require.True(t, p.HasReadSince(t.Context(), group, topic, began))
		require.False(t, p.HasReadSince(t.Context(), group, topic, time.Now()))
	})
}

func TestSubscribe_ANackHoldsItsKeyOnlyInLanes(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		b.send("a1", "a2", "b1")
		p := b.start()
		p.next().Nack()
		require.Equal(t, [][]string{{"a2", "b1", "a1"}, {"b1", "a1", "a2"}}[b.concurrency], p.ackAll())
	})
}

func TestSubscribe_ObeysAPauseAndReadsABacklogBeyondItsWindow(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		gate := feedback.NewGate()
		p := b.startWith(feedback.Subscription{Gate: gate})
		gate.Set(true)
		for range 2 * memlog.Window {
			b.send("a")
		}
		require.Nil(t, p.next())
		found, err := p.Standing(t.Context(), group, topic, horizon.Mark{})
		require.NoError(t, err)
		require.EqualValues(t, 2*memlog.Window, *found.Unread)
		gate.Set(false)
		require.Len(t, p.ackAll(), 2*memlog.Window)
	})
}

func TestSubscribe_BeginsAtAPositionAndAfterARewind(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		read := func(at horizon.Position) []string {
			p := b.startWith(feedback.Subscription{Position: at})
			defer p.stop()
			return p.ackAll()
		}
		b.send("a1")
		time.Sleep(time.Hour)
		second := time.Now()
		b.send("a2")
		b.Rewind(group, topic, second)
		atEnd, err := b.Client().Position(t.Context(), group, topic, time.Time{})
		require.NoError(t, err)
		atSecond, err := b.Client().Position(t.Context(), group, topic, second)
		require.NoError(t, err)
		b.send("a3")
		require.Equal(t, []string{"a3"}, read(atEnd))
		require.Empty(t, read(atSecond), "the group has a position")
		_, err = b.Client().Position(t.Context(), group, topic, second)
		require.ErrorIs(t, err, horizon.ErrHasPosition)

		b.Rewind(group, topic, second.Add(-time.Hour))
		require.Equal(t, []string{"a1", "a2", "a3"}, read(atEnd))
		b.Rewind(group, topic, time.Time{})
		require.Equal(t, []string{"a2", "a3"}, read(atSecond))
	})
}

func TestSubscribe_OldMessagesAreDeletedEvenIfUnacked(t *testing.T) {
	t.Parallel()
	withAndWithoutOrder(t, func(t *testing.T, b bed) {
		b.send("a1", "a2")
		b.start().Cut()
		time.Sleep(keeps)
		b.send("a3")
		require.Equal(t, []string{"a3"}, b.start().ackAll())
		sign, err := b.Client().Lost(t.Context(), topic, time.Time{})
		require.NoError(t, err)
		require.Contains(t, sign, "1 of 3")
		require.Len(t, b.Stored(topic), 3)
	})
}

func TestSink_DropsTheCopiesThatJetStreamDrops(t *testing.T) {
	t.Parallel()
	for fact, c := range map[string]struct {
		after, savedAgo time.Duration
		origin, redrive string
		bucket, stored  int
	}{
		"within the window":              {after: time.Minute, stored: 1},
		"after the window":               {after: time.Hour, stored: 2},
		"soon after the window":          {after: 3 * time.Minute, stored: 2},
		"left unsaved by a former owner": {after: time.Hour, savedAgo: time.Hour, stored: 1},
		"left unsaved in another bucket": {after: time.Hour, savedAgo: time.Hour, bucket: 1, stored: 2},
		"left unsaved, and deleted":      {after: keeps, savedAgo: keeps, stored: 2},
		"from another outbox":            {origin: "bank", stored: 2},
		"redriven":                       {redrive: "1", stored: 2},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			simulate(t, 0, func(t *testing.T, b bed) {
				publish := func(p *process, origin, redrive string, bucket int) error {
					sink, err := p.connection.Sink(t.Context())
					require.NoError(t, err)
					resumer, ok := sink.(outbox.Resumer)
					require.True(t, ok)
					require.NoError(t, resumer.Resume(t.Context(), outbox.Takeover{Origin: origin, Bucket: bucket, SavedAgo: c.savedAgo}))
					event := store.Message{ID: "1", Topic: topic, Key: "a", Headers: map[string]string{headers.Redrive: redrive}}
					return sink.Publish(t.Context(), outbox.Page{Origin: origin, Bucket: bucket, Messages: []store.Outgoing{{Message: event}}})[0]
				}
				first := b.connect()
				require.NoError(t, publish(first, "shop", "", 0))
				first.Cut()
				require.ErrorIs(t, publish(first, "depot", "", 0), outbox.ErrOutage)
				time.Sleep(c.after)
				require.NoError(t, publish(b.connect(), cmp.Or(c.origin, "shop"), c.redrive, c.bucket))
				require.Len(t, b.Stored(topic), c.stored)
				require.Equal(t, "a", headers.OrderingKey(b.Stored(topic)[0].Metadata))
			})
		})
	}
}
