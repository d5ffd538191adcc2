//go:build !nokafka

package e2e_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/store/memory"
)

// kafkaBatches handles the numbers of a topic several at once, each with an effect "partition/number".
type kafkaBatches struct {
	*bed
	*kafkaGroup
	billing *consumer.Consumer

	mu   sync.Mutex           // guards runs
	runs map[int32][]kafkaRun // of the handler, by partition
}

type kafkaRun struct {
	number  int
	attempt string
	err     error
}

func makeKafkaBatches(t *testing.T, partitions int32) *kafkaBatches {
	t.Helper()
	b := &kafkaBatches{bed: setup(t), kafkaGroup: makeKafkaGroup(t, partitions), runs: make(map[int32][]kafkaRun)}
	b.billing = b.consumer(b.db.Pool, func(config *consumer.Config) {
		config.Key, config.MaxAttempts, config.OuterCodePassesThrough = kafka.Coordinates(), 3, true
	})
	return b
}

// start reads the topic as a router does, in batches of up to 50. What act returns is the handler's word on a number.
func (b *kafkaBatches) start(act func(partition int32, number int) error) {
	b.bed.t.Helper()
	handle := b.billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		partition := partitionOf(b.bed.t, msg)
		number, err := strconv.Atoi(string(msg.Payload))
		if err == nil {
			err = insert(msg.Context(), b.db.Schema, effectOf(partition, number))
		}
		if err == nil {
			err = act(partition, number)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.runs[partition] = append(b.runs[partition], kafkaRun{number, msg.Metadata.Get(kafka.MetadataAttempt), err})
		return nil, err
	})
	messages := b.subscribe(b.member(func(c *kafka.Config) { c.Batch = 50 }))
	go func() {
		for msg := range messages {
			go func() {
				if _, err := handle(msg); err != nil {
					msg.Nack()
					return
				}
				msg.Ack()
			}()
		}
	}()
}

func effectOf(partition int32, number int) string { return fmt.Sprintf("%d/%d", partition, number) }

func effectsOf(partition int32, from, through int) (effects []string) {
	for number := from; number <= through; number++ {
		effects = append(effects, effectOf(partition, number))
	}
	return effects
}

// transactions is in how many the effects of a partition were committed.
func (b *kafkaBatches) transactions(partition int32) int {
	b.bed.t.Helper()
	return b.db.Counts(b.bed.t, `SELECT split_part(order_id, '/', 1), count(DISTINCT xmin::text)::int FROM %s GROUP BY 1`, "effect")[fmt.Sprint(partition)]
}

func TestKafka_BatchesKeepTheOrderOfAPartitionWhereMessagesFail(t *testing.T) {
	t.Parallel()
	const through = 200
	b := makeKafkaBatches(t, 2)
	b.produce(slices.Concat(count(0, 1, through), count(1, 1, through))...)
	var mu sync.Mutex
	failures := make(map[string]int)
	b.start(func(partition int32, number int) error {
		mu.Lock()
		defer mu.Unlock()
		if one := effectOf(partition, number); number%17 == 0 && failures[one] < 2 {
			failures[one]++
			return errors.New("not yet")
		}
		return nil
	})
	b.reaches(0, through)
	b.reaches(1, through)
	b.onceEach(append(effectsOf(0, 1, through), effectsOf(1, 1, through)...)...)
	b.mu.Lock()
	defer b.mu.Unlock()
	for partition, runs := range b.runs {
		// Batch is only an upper limit. Each failure in either partition halves the size, which then grows by an eighth for each
		// full batch. With so many failures, it is chance how small batches get. The test of a single poison has a closer bound.
		require.Less(t, b.transactions(partition), through, "messages share transactions")
		turn, attempts := 1, make(map[int]string)
		for _, run := range runs {
			require.LessOrEqual(t, run.number, turn, "handled before its turn")
			if turn = run.number; run.err == nil {
				turn++
			}
			attempts[run.number] = run.attempt
		}
		require.Equal(t, "1", attempts[16])
		require.Equal(t, "2", attempts[17], "it was nacked once")
	}
}

func TestKafka_PoisonInABatchIsADeadLetterAndItsNeighboursHaveNoAttemptCounted(t *testing.T) {
	t.Parallel()
	const poison = 37
	b := makeKafkaBatches(t, 1)
	b.produce(count(0, 1, 100)...)
	b.start(func(_ int32, number int) error {
		if number == poison {
			return errors.New("poison")
		}
		return nil
	})
	b.reaches(0, 100)
	b.onceEach(append(effectsOf(0, 1, poison-1), effectsOf(0, poison+1, 100)...)...)
	require.Less(t, b.transactions(0), 50)
	require.Equal(t, map[string]int{"exhausted": 1}, b.letters())
	require.Equal(t, map[string]int{"transient": 3}, b.attempts())
}

func TestKafka_ABatchWhosePartitionGoesEndsEarlyWithWhatIsDone(t *testing.T) {
	t.Parallel()
	const through, middle = 40, 10
	b := makeKafkaBatches(t, 2)
	b.produce(slices.Concat(count(0, 1, through), count(1, 1, through))...)
	release := [2]chan struct{}{make(chan struct{}), make(chan struct{})}
	working := make(chan int32, 2)
	b.start(func(partition int32, number int) error {
		if number == middle {
			working <- partition
			<-release[partition]
		}
		return nil
	})
	<-working
	<-working
	heir := b.subscribe(b.kafkaGroup.member(nil))
	moving := b.leaving(2)
	require.Less(t, b.transactions(moving), 3, "the batch is not committed")
	close(release[moving])
	msg := next(t, heir)
	require.Equal(t, moving, partitionOf(t, msg))
	require.Equal(t, fmt.Sprint(middle+1), string(msg.Payload))
	require.EqualValues(t, middle, b.offset(moving))
	close(release[1-moving])
	b.reaches(1-moving, through)

	b.onceEach(append(effectsOf(moving, 1, middle), effectsOf(1-moving, 1, through)...)...)
}

// waiting is how many records of partition 0 are in memory: those that the client has fetched, and whose handler has not run.
type waiting struct {
	fetched, handled atomic.Int64 // offsets
	most             atomic.Int64
}

func (w *waiting) OnFetchRecordBuffered(record *kgo.Record) {
	w.fetched.Store(max(w.fetched.Load(), record.Offset+1)) // one fetch at a time
	w.most.Store(max(w.most.Load(), w.fetched.Load()-w.handled.Load()))
}

func TestKafka_WhatWaitsForBatchesTakesBoundedMemory(t *testing.T) {
	t.Parallel()
	const through, size, batch, buffer = 20_000, 1000, 1000, 2000
	g := makeKafkaGroup(t, 1)
	for some := range slices.Chunk(count(0, 1, through), 1000) {
		for _, one := range some {
			one.Value = make([]byte, size)
			_, _ = rand.Read(one.Value) // never fails; compressed records would be more in a fetch
		}
		g.produce(some...)
	}
	billing, err := consumer.New(memory.New(), consumer.Config{Name: "billing", Key: kafka.Coordinates(), Logger: log, OuterCodePassesThrough: true})
	require.NoError(t, err)
	waiting := new(waiting)
	handle := billing.Middleware(func(*message.Message) ([]*message.Message, error) {
		waiting.handled.Add(1)
		return nil, nil
	})
	messages := g.subscribe(g.member(func(c *kafka.Config) { c.Batch, c.Options = batch, []kgo.Opt{kgo.WithHooks(waiting)} }))
	deliveries := 0
	for ; waiting.handled.Load() < through; deliveries++ {
		answer(t, messages, handle, 1)
	}
	require.Less(t, deliveries, through/10, "they come in batches")
	const fetch = 1 << 20 / size // the next one is under way while the last one is put into the queue
	require.LessOrEqual(t, waiting.most.Load(), int64(buffer+batch+2*fetch))
}
