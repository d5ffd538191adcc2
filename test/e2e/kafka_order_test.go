//go:build !nokafka

package e2e_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/timers"
)

// readAhead counts the records of partition 0 that the client has handed to the subscriber.
type readAhead struct{ atomic.Int64 }

func (r *readAhead) OnFetchRecordUnbuffered(record *kgo.Record, polled bool) {
	if polled && record.Partition == 0 {
		r.Add(1)
	}
}

func TestKafka_SlowPartitionStaysInOrderAndDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	const through = 500
	g := makeKafkaGroup(t, 2)
	for number := 1; number <= through; number += 10 { // batches, since a fetch brings whole ones
		g.produce(count(0, number, number+9)...)
		g.produce(count(1, number, number+9)...)
	}
	ahead := new(readAhead)
	messages := g.subscribe(g.member(func(c *kafka.Config) {
		c.Buffer, c.Options = 20, []kgo.Opt{kgo.WithHooks(ahead), kgo.FetchMaxPartitionBytes(1000)}
	}))
	var slow *message.Message
	for done := 0; done < through; {
		msg := next(t, messages)
		if partitionOf(t, msg) == 0 {
			require.Nil(t, slow, "two records of a partition are in work")
			slow = msg
			continue
		}
		done++
		require.Equal(t, fmt.Sprint(done), string(msg.Payload))
		msg.Ack()
	}
	require.Less(t, ahead.Load(), int64(through/2), "records read ahead") // Buffer, and what one fetch brings
	for number := 1; number <= through; number++ {
		require.Equal(t, fmt.Sprint(number), string(slow.Payload))
		slow.Ack()
		if number < through {
			slow = next(t, messages)
		}
	}
}

func TestKafka_BusyPartitionIsNotHeldUpByIdleOnes(t *testing.T) {
	t.Parallel()
	timers.Beat(t, time.Minute, func() time.Duration { // it was longer when fetches lasted for 5 s
		const through = 5000
		g := makeKafkaGroup(t, 3)
		records := count(0, 1, through)
		for _, one := range records {
			one.Value = []byte(strings.Repeat("x", 500))
		}
		g.produce(records...)
		messages := g.subscribe(g.member(nil))
		next(t, messages).Ack()
		since := time.Now()
		for range through - 1 {
			next(t, messages).Ack()
		}
		return time.Since(since)
	})
}

func TestKafka_NackedRecordComesAgainInItsPlaceAfterTheDelay(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 1)
	g.produce(count(0, 1, 2)...)
	const away = 200 * time.Millisecond
	messages := g.subscribe(g.member(func(c *kafka.Config) { c.NackDelay = away }))
	msg := next(t, messages)
	for attempt := 2; attempt <= 4; attempt++ {
		since := time.Now()
		msg.Nack()
		msg = next(t, messages)
		require.Greater(t, time.Since(since), away*9/10)
		require.Equal(t, "1", string(msg.Payload))
		require.Equal(t, fmt.Sprint(attempt), msg.Metadata.Get(kafka.MetadataAttempt))
	}
	msg.Ack()
	require.Equal(t, "2", string(next(t, messages).Payload))
}

func TestKafka_RetryAfterHoldsThePartitionForThatLong(t *testing.T) {
	t.Parallel()
	const away = 400 * time.Millisecond
	bed := setup(t)
	g := makeKafkaGroup(t, 1)
	for _, id := range []string{"not yet", "behind it"} {
		g.produce(&kgo.Record{Headers: []kgo.RecordHeader{{Key: "order_id", Value: []byte(id)}}})
	}
	box := bed.consumer(bed.db.Pool, func(config *consumer.Config) { config.NackDelay = time.Minute })
	var order []string
	var asked time.Time
	handle := box.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		order = append(order, msg.Metadata.Get("order_id"))
		if asked.IsZero() {
			asked = time.Now()
			return nil, dedup.RetryAfter(errors.New("the account is not open yet"), away)
		}
		return bed.write(msg)
	})
	messages := g.subscribe(g.member(nil))
	answer(t, messages, handle, 3)
	require.Equal(t, []string{"not yet", "not yet", "behind it"}, order)
	require.Greater(t, time.Since(asked), away*9/10)
	bed.onceEach("not yet", "behind it")
}
