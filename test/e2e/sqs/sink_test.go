package sqs_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// messages have the first letter of their payload as their key.
func (b *bed) messages(payloads ...string) (all []store.Message) {
	for _, one := range payloads {
		all = append(all, store.Message{ID: rand.Text(), Topic: b.queue.Name, Key: secret + one[:1], Payload: []byte(one)})
	}
	return all
}

// publish returns a word for what a relay makes of each result.
func (b *bed) publish(messages ...store.Message) string {
	b.t.Helper()
	sink, err := sqs.NewSink(b.client)
	require.NoError(b.t, err)
	var page outbox.Page
	for i, one := range messages {
		page.Messages = append(page.Messages, store.Outgoing{Message: one, Number: int64(i + 1)})
	}
	var words []string
	for _, err := range sink.Publish(b.t.Context(), page) {
		if words = append(words, wordFor(err)); err != nil {
			b.logger().InfoContext(b.t.Context(), "result", "error", err)
		}
	}
	return strings.Join(words, " ")
}

func wordFor(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, outbox.ErrNotTried):
		return "untried"
	case errors.Is(err, outbox.ErrTopicOutage):
		return "topic"
	case errors.Is(err, outbox.ErrOutage):
		return "outage"
	case dedup.ClassOf(err) == dedup.ClassPermanent:
		return "dead"
	}
	return "attempt"
}

func (b *bed) mustPublish(messages ...store.Message) {
	b.t.Helper()
	require.Equal(b.t, strings.Repeat(" ok", len(messages))[1:], b.publish(messages...), &b.log)
}

func (b *bed) bodies() (all []string) {
	b.t.Helper()
	drained, err := b.queue.Drain(b.t.Context())
	require.NoError(b.t, err)
	for _, one := range drained {
		all = append(all, *one.Body)
	}
	return all
}

func TestSink_PlainJSONStaysPlainForOthers(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		const body = `{"city": "Köln <&> 😀"}`
		b.mustPublish(store.Message{ID: "m1", Topic: b.queue.URL, Key: "account-7", Payload: []byte(body), Headers: map[string]string{"name": "Moved"}})
		all, err := b.queue.Drain(t.Context())
		require.NoError(t, err)
		require.Equal(t, []byte(body), []byte(*all[0].Body))
		attributes := make(map[string]string)
		for name, value := range all[0].MessageAttributes {
			attributes[name] = *value.StringValue
		}
		require.Equal(t, map[string]string{"name": "Moved", "_watermill_message_uuid": "m1", outbox.MetadataKey: "account-7"}, attributes)
		require.Equal(t, map[string]string{fifo: "account-7"}[b.kind], all[0].Attributes["MessageGroupId"])
	})
}

func TestSink_WhatSQSForbidsArrivesUnchanged(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		many := make(map[string]string)
		for _, name := range numbered("h%d", 30) {
			many[name] = name
		}
		r := b.subscribe(sqs.Config{})
		for id, one := range map[string]store.Message{
			"binary":                 {Payload: []byte("\x00\xff\xfe")},
			"no XML":                 {Payload: []byte("\x1b \uffff")},
			"line ends":              {Payload: []byte(" a\r\nb\t\u0085\U0010ffff ")},
			"empty":                  {},
			"an envelope":            {Payload: []byte(throughSNS("n1", "{}"))},
			"many headers":           {Payload: []byte("{}"), Headers: many},
			"odd headers":            {Payload: []byte("{}"), Headers: map[string]string{"AWS.x": "1", "a b": "2", "a..b": "3", "none": "", "oncebox_packed": "{}"}},
			strings.Repeat("ö ", 80): {Payload: []byte("{}"), Key: strings.Repeat("ü ", 80)},
		} {
			one.ID, one.Topic = id, b.queue.Name
			b.mustPublish(one)
			msg := r.next()
			require.Equal(t, []string{id, string(one.Payload), one.Key}, []string{msg.UUID, string(msg.Payload), msg.Metadata[outbox.MetadataKey]})
			require.Subset(t, msg.Metadata, one.Headers)
			msg.Ack()
		}
	})
}

func TestSink_SendsTenKeysAtOnceAndKeepsTheOrderOfEach(t *testing.T) {
	b := setup(t, fifo)
	var all []store.Message
	want, got := make(map[byte][]string), make(map[byte][]string)
	for _, key := range []byte("abcdefghijklmnopqrst") {
		want[key] = numbered(string(key)+"%d", 5)
		all = append(all, b.messages(want[key]...)...)
	}
	b.mustPublish(all...)
	require.Equal(t, 10, b.wire.Counts()[sending])
	for _, body := range b.bodies() {
		got[body[0]] = append(got[body[0]], body)
	}
	require.Equal(t, want, got)
}

func TestSink_AFIFOQueueDropsOnlyWhatIsSentAgain(t *testing.T) {
	b := setup(t, fifo)
	all := b.messages("a1", "a1", "a2")
	all[2].ID = all[1].ID
	b.fail(sending, sqstest.Lost, 3)
	require.Equal(t, "outage untried untried", b.publish(all...))
	b.mustPublish(all...)
	b.mustPublish(all...)
	require.Equal(t, []string{"a1", "a1", "a2"}, b.bodies())
}

func TestSink_NothingOfAKeyPassesItsFailedEntry(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		var tries list[bool]
		b.wire.FailEntries(func(_ sqstest.Request, entry sqstest.Entry) sqstest.Fault {
			if entry.MessageBody == "c1" {
				return when(tries.add(true) == 1, sqstest.Throttled)
			}
			return map[string]sqstest.Fault{"a2": "InvalidMessageContents", "b1": sqstest.Internal}[entry.MessageBody]
		})
		require.Equal(t, "ok attempt untried topic untried ok ok", b.publish(b.messages("a1", "a2", "a3", "b1", "b2", "c1", "c2")...))
		require.ElementsMatch(t, []string{"a1", "c1", "c2"}, b.bodies())
	})
}

func TestSink_FindsTheMessageForWhichARequestIsRefused(t *testing.T) {
	b := setup(t, fifo)
	b.wire.Inject(func(asked sqstest.Request) sqstest.Fault {
		return when(bytes.Contains(asked.Body, []byte(`"b1"`)), "InvalidParameterValue")
	})
	require.Equal(t, "ok attempt ok untried", b.publish(b.messages("a1", "b1", "c1", "b2")...))
	require.ElementsMatch(t, []string{"a1", "c1"}, b.bodies())
}

func TestSink_BlamesNoMessageForItsQueueOrForSQSAndQuotesNone(t *testing.T) {
	b := setup(t, fifo)
	for fault, want := range map[sqstest.Fault]string{
		sqstest.Throttled: "outage", sqstest.Internal: "outage", sqstest.Unsent: "outage", "ExpiredToken": "outage",
		"QueueDoesNotExist": "topic", "UnsupportedOperation": "topic",
	} {
		b.fail(sending, fault, 3)
		require.Equal(t, want+" untried", b.publish(b.messages("a1", "a2")...), fault)
	}
	for fault, want := range map[sqstest.Fault]string{"AccessDenied": "topic", "KmsDisabled": "topic", "KmsThrottled": "outage"} {
		b.fail(sending, fault, 3)
		require.Equal(t, want, b.publish(store.Message{Topic: b.queue.Name}), fault)
		require.Contains(t, b.log.String(), string(fault)+": injected", "this text says what to grant")
	}
	b.wire.Inject(nil)
	all := b.messages("a1", "b1", "c1", "a2")
	all[0].Topic, all[1].Topic = b.missing(), "no.queue"
	require.Equal(t, "topic topic ok untried", b.publish(all...))

	b.wire.Edit(func(asked sqstest.Request, answer []byte) []byte {
		if asked.Operation == sending {
			return []byte("{}")
		}
		return answer
	})
	require.Equal(t, "outage", b.publish(b.messages("a1")...), "an empty answer confirms nothing")
}

func TestSink_LargeMessagesArriveAndTooLargeOnesAreDead(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		// A request that misses its deadline is an outage, after which a relay sends the page again. SQS gets each message
		// at least once, so only then may a standard queue have copies. A FIFO queue drops them.
		repeated := false
		publish := func(payloads ...string) (words string) {
			all := b.messages(payloads...)
			b.until("SQS answers", func() bool {
				logged := len(b.log.String())
				words = b.publish(all...)
				late := strings.Contains(words, "outage") && strings.Contains(b.log.String()[logged:], context.DeadlineExceeded.Error())
				repeated = repeated || late
				return !late
			})
			return words
		}
		require.Equal(t, "ok ok ok", publish(strings.Repeat("a", 1<<20-200), strings.Repeat("b", 200<<10), "c"+strings.Repeat("\x00", 700<<10)))
		require.Equal(t, "dead ok", publish("a"+strings.Repeat("\x00", 800<<10), "b1"))
		b.pretend(map[string]string{"MaximumMessageSize": "1024"})
		require.Equal(t, "dead untried", publish(strings.Repeat("a", 1000), "a2"))
		if repeated && b.kind == standard {
			require.GreaterOrEqual(t, b.length(), 4)
		} else {
			require.Equal(t, 4, b.length())
		}
	})
}
