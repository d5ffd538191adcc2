package consumer_test

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// copyFor is the redriven copy of a consumer's letter of order 1, as Kafka delivers it. The redrive was at that time.
func copyFor(t *testing.T, name, to string, at time.Time) *message.Message {
	t.Helper()
	claim, err := dedup.NewClaimID(name, dedup.Key{Scope: dedup.Global, ID: "1"})
	require.NoError(t, err)
	came := order("1")
	sent, err := store.RedriveOrder{Topic: to}.Message(store.StoredLetter{LastAt: at, DeadLetter: store.DeadLetter{
		Consumer: store.Consumer{Name: name}, ClaimID: claim, Topic: "orders", MessageID: came.UUID, Metadata: came.Metadata, Payload: came.Payload,
	}}, 0)
	require.NoError(t, err)
	msg := message.NewMessage(sent.ID, sent.Payload)
	maps.Copy(msg.Metadata, sent.Headers)
	msg.Metadata["kafka_topic"] = sent.Topic
	consumer.WithStamp(msg, at, "kafka")
	return msg
}

// deliveriesToBilling are the ways in which a message reaches billing. Each returns how often it took effect.
var deliveriesToBilling = map[string]func(t *testing.T, msg *message.Message) int{
	"transactional": func(t *testing.T, msg *message.Message) int {
		b := setup(t, nil)
		b.acked(msg, bill)
		require.Len(t, b.outcomes(), 1)
		require.Empty(t, b.letters())
		return len(b.memory.Keys())
	},
	"leased": func(t *testing.T, msg *message.Message) int {
		b := setupLeased(t, nil)
		_, err := b.Middleware(b.charge)(msg)
		require.NoError(t, err)
		require.Empty(t, b.letters())
		return int(b.charges.Load())
	},
	"in a batch": func(t *testing.T, msg *message.Message) int {
		b := setup(t, nil)
		acked, batch := b.together(b.Middleware(bill), order("0"), msg)
		if len(acked) == 1 {
			require.Same(t, msg, consumer.FeedbackFor(batch).ComesAlone())
			b.acked(msg, bill)
		}
		return len(b.memory.Keys()) - 1
	},
}

func TestRedriven_OnlyTheCopyForAnotherConsumerIsAckedWithoutRunning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		of, to  string
		change  func(*message.Message)
		effects int
	}{
		"another consumer's":         {of: "mails"},
		"another's, to its topic":    {of: "mails", to: "orders"},
		"another's, without its key": {of: "mails", change: func(msg *message.Message) { delete(msg.Metadata, "order_id") }},
		"its own":                    {of: "billing", effects: 1},
		"its own, with a new key":    {of: "billing", effects: 1, change: func(msg *message.Message) { msg.Metadata["order_id"] = "2" }},
		"sent to another topic":      {of: "mails", to: "second-try", effects: 1},
		"passed on to another topic": {of: "mails", effects: 1, change: func(msg *message.Message) { msg.Metadata["kafka_topic"] = "checked" }},
		"an event with its headers":  {of: "mails", effects: 1, change: func(msg *message.Message) { msg.UUID = "event" }},
		"of an earlier release":      {of: "mails", effects: 1, change: func(msg *message.Message) { delete(msg.Metadata, headers.Redrive) }},
	} {
		for way, deliver := range deliveriesToBilling {
			t.Run(name+"/"+way, func(t *testing.T) {
				t.Parallel()
				msg := copyFor(t, c.of, c.to, time.Now())
				if c.change != nil {
					c.change(msg)
				}
				require.Equal(t, c.effects, deliver(t, msg))
			})
		}
	}
}

func TestRedriven_AConsumerWithinTheAddresseesHandlerRuns(t *testing.T) {
	t.Parallel()
	outer, inner := setupLeased(t, func(config *consumer.LeasedConfig) { config.Name = "mails" }), setup(t, nil)
	_, err := outer.Middleware(inner.Middleware(bill))(copyFor(t, "mails", "", time.Now()))
	require.NoError(t, err)
	inner.effects("1")
}

func TestRedriven_ObservingSkipsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.Mode = dedup.Observe })
	b.acked(copyFor(t, "mails", "", time.Now()), bill)
	b.effects("1")
}

type appended []store.Message

func (a *appended) Append(_ context.Context, messages ...store.Message) error {
	*a = append(*a, messages...)
	return nil
}

func TestRedriven_WhatAHandlerPassesOnIsNoCopy(t *testing.T) {
	t.Parallel()
	msg := copyFor(t, "billing", "", time.Now())
	var sent appended
	require.NoError(t, outbox.NewPublisher(&sent).Publish("orders", msg))
	require.NoError(t, outbox.Append(t.Context(), &sent, outbox.Message{Topic: "orders", Headers: msg.Metadata}))
	for _, one := range sent {
		require.Equal(t, map[string]string{"order_id": "1"}, one.Headers)
	}
}

func TestRedriven_ACopyIsTooOldOnceTheClaimOfItsRunIsSwept(t *testing.T) {
	t.Parallel()
	original := func(*message.Message) time.Time { return time.Now().Add(-2 * old) }
	for name, c := range map[string]struct {
		stamp   func(*message.Message) time.Time
		earlier bool
	}{
		"the broker's stamp": {}, "the original's stamp": {stamp: original},
		"an earlier release's copy": {earlier: true}, "that copy with the original's stamp": {original, true},
	} {
		copyAt := func(at time.Time) *message.Message {
			msg := copyFor(t, "billing", "", at)
			if c.earlier {
				delete(msg.Metadata, headers.Redrive)
			}
			return msg
		}
		before, since := time.Now().Add(-old), time.Now().Add(25*time.Hour) // the cutoff is a day ahead
		t.Run(name+"/transactional", func(t *testing.T) {
			t.Parallel()
			b := setup(t, func(config *consumer.Config) { config.Stamp = c.stamp })
			b.acked(copyAt(before), bill)
			forget(t, b.memory, false)
			b.acked(copyAt(before), failing(dedup.Permanent(errors.New("it ran again"))))
			b.dead(dedup.ClassExpired)
			b.acked(copyAt(since), bill)
			require.Equal(t, []consumer.EventKind{consumer.EventClaimed, consumer.EventDead, consumer.EventClaimed}, b.outcomes())
		})
		t.Run(name+"/leased", func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Stamp = c.stamp })
			for range 2 {
				_, err := b.Middleware(b.charge)(copyAt(before))
				require.NoError(t, err)
				forget(t, b.store.Store, false)
			}
			b.charged(1, "1")
			b.dead(dedup.ClassIndeterminate)
		})
	}
}

// The cutoff and the redrive are by the same clock, so no skew is allowed for.
func TestRedriven_ACopyRunsRightAfterClaimsWereDistrusted(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.acked(order("0"), bill)
	require.NoError(t, b.memory.Distrust(t.Context(), store.DistrustOrder{Consumer: "billing", Who: "ann", Why: "restored"}))
	now, err := b.memory.Now(t.Context())
	require.NoError(t, err)
	b.acked(copyFor(t, "billing", "", now), bill)
	b.effects("0", "1")
}
