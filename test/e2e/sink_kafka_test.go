//go:build !nokafka

package e2e_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

// large is 5200 bytes that don't get smaller by compression.
func large() string {
	var text strings.Builder
	for range 200 {
		text.WriteString(rand.Text())
	}
	return text.String()
}

func TestKafkaSink_AMessageKeepsItsIdentity(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	to, err := sink.New(k.config())
	require.NoError(t, err)
	t.Cleanup(to.Close)
	one, gone := outgoing(k.topic, "account-7", "text"), outgoing(k.topic, "account-7", "")
	one.Headers = map[string]string{"colour": "red"}
	gone.Headers = map[string]string{sink.HeaderTombstone: "true"}
	results := to.Publish(t.Context(), outbox.Page{Messages: append(k.numbered(1, 0), one, gone)})
	require.Equal(t, noErrors(2), results)
	records := k.records()
	require.Len(t, records, 2)
	read := kafka.Unmarshal(records[0])
	require.Equal(t, one.ID, read.UUID)
	require.Equal(t, "red", read.Metadata.Get("colour"))
	require.Equal(t, "account-7", read.Metadata.Get(kafka.MetadataKey))
	require.Equal(t, "true", kafka.Unmarshal(records[1]).Metadata.Get(kafka.MetadataTombstone))
}

func TestKafkaSink_WhatIsRefusedHoldsItsKeyUpAndNothingElse(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, map[string]*string{"max.message.bytes": new("1000")})
	to, err := sink.New(k.config())
	require.NoError(t, err)
	t.Cleanup(to.Close)
	results := to.Publish(t.Context(), outbox.Page{Messages: append(k.numbered(1, 1),
		outgoing(k.topic, "a", large()), outgoing(k.topic, "a", "behind it"),
		outgoing("missing-"+k.topic, "b", ""), outgoing(k.topic, "c", "2"))})
	require.NoError(t, results[0])
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]), "%v", results[1])
	require.ErrorIs(t, results[2], outbox.ErrNotTried)
	require.ErrorContains(t, results[3], "UNKNOWN_TOPIC")
	require.NotErrorIs(t, results[3], outbox.ErrOutage)
	require.NoError(t, results[4])
	require.ElementsMatch(t, []string{"1", "2"}, k.committed())
}

func TestKafkaExactlyOnce_ANewOwnerDoesNotSendWhatWasNotSaved(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 4, nil)
	first := k.owner(1, nil)
	require.Equal(t, noErrors(5), first.publish(1, k.numbered(1, 5)...))
	require.Equal(t, noErrors(5), first.publish(1, k.numbered(6, 10)...)) // same round: nothing is saved yet

	second := k.owner(2, nil)
	require.Equal(t, noErrors(3), second.publish(1, k.numbered(1, 3)...), "it is told that they are published")
	third := k.owner(3, nil) // which finds what the first has left, and the second has not added to
	require.Equal(t, noErrors(12), third.publish(1, k.numbered(1, 12)...))
	require.Equal(t, numbersOf(1, 12), k.committed())

	// A round later the first numbers are forgotten, and what was given them anew is sent.
	require.Equal(t, noErrors(1), third.publish(2, k.numbered(13, 13)...))
	again := k.numbered(14, 14)
	again[0].Number = 13 // as after a restore of the database
	require.Equal(t, noErrors(1), third.publish(2, again...))
	require.Equal(t, numbersOf(1, 14), k.committed())
}

func TestKafkaExactlyOnce_AFormerOwnerPublishesNothing(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	first := k.owner(1, nil)
	require.Equal(t, noErrors(2), first.publish(1, k.numbered(1, 2)...))
	second := k.owner(2, nil)
	require.Equal(t, noErrors(1), second.publish(1, k.numbered(3, 3)...))
	for range 2 { // it does not recover by itself either
		for _, err := range first.publish(2, k.numbered(3, 5)...) {
			require.ErrorIs(t, err, outbox.ErrFenced)
		}
	}
	require.Equal(t, noErrors(1), second.publish(2, k.numbered(4, 4)...))
	require.Equal(t, numbersOf(1, 4), k.committed())
}

func TestKafkaExactlyOnce_APageIsHalvedUntilTheGuiltyIsAlone(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, map[string]*string{"max.message.bytes": new("1000")})
	to := k.owner(1, nil)
	messages := k.numbered(1, 20)
	messages[6].Key, messages[6].Payload = "guilty", []byte(large())
	messages[9].Key, messages[15].Key = "guilty", "guilty"
	for i, err := range to.publish(1, messages...) {
		switch i {
		case 6:
			require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(err), "%v", err)
		case 9, 15:
			require.ErrorIs(t, err, outbox.ErrNotTried)
		default:
			require.NoError(t, err)
		}
	}
	all := append(append(numbersOf(1, 6), numbersOf(8, 9)...), append(numbersOf(11, 15), numbersOf(17, 20)...)...)
	require.Equal(t, all, k.committed())
	// Whoever takes over now knows of each half.
	require.Equal(t, noErrors(6), k.owner(2, nil).publish(1, messages[:6]...))
	require.Equal(t, all, k.committed())
}

func TestKafkaExactlyOnce_ATopicThatIsMissingIsToBlameAlone(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	to := k.owner(1, nil)
	messages := k.numbered(1, 4)
	messages[1].Topic, messages[1].Key = "missing-"+k.topic, "guilty"
	results := to.publish(1, messages...)
	require.ErrorContains(t, results[1], "UNKNOWN_TOPIC")
	require.Equal(t, noErrors(3), []error{results[0], results[2], results[3]})
	require.Equal(t, []string{"1", "3", "4"}, k.committed())
}

func TestKafkaExactlyOnce_ATopicOfNumbersThatForgetsIsRefused(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, map[string]*string{"cleanup.policy": new("compact,delete")})
	config := k.config()
	config.Numbers = k.topic
	_, err := sink.NewTransactional(t.Context(), config)
	require.ErrorContains(t, err, "cleanup.policy")
}

func TestKafkaExactlyOnce_ABucketThatWasNotResumedPublishesNothing(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	to, err := sink.NewTransactional(t.Context(), k.config())
	require.NoError(t, err)
	t.Cleanup(to.Close)
	require.ErrorIs(t, (&owner{to, k, 1}).publish(1, k.numbered(1, 1)...)[0], outbox.ErrFenced)
	require.Empty(t, k.committed())
}

// All of them share batches, which the broker refuses as a whole.
func TestKafkaSink_WhoSharesABatchWithARefusedMessageIsPublishedOnce(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, map[string]*string{"max.message.bytes": new("1000")})
	to, err := sink.New(k.config())
	require.NoError(t, err)
	t.Cleanup(to.Close)
	var messages []store.Outgoing
	var want []string
	for i := range 100 {
		one := outgoing(k.topic, fmt.Sprint("account-", i), fmt.Sprint(i))
		if i%10 == 5 {
			one.Payload = []byte(large())
		} else {
			want = append(want, fmt.Sprint(i))
		}
		messages = append(messages, one)
	}
	for i, err := range to.Publish(t.Context(), outbox.Page{Messages: messages}) {
		if i%10 == 5 {
			require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(err), "%v", err)
			continue
		}
		require.NoError(t, err)
	}
	require.ElementsMatch(t, want, k.committed())
}
