package subscription_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store/memory"
)

// record is a message of a log. Its offset is its idempotency key.
type record struct {
	offset int
	key    string
}

// logOf returns a log whose keys take turns.
func logOf(records, keys int) (log []record) {
	for offset := range records {
		log = append(log, record{offset, "key-" + strconv.Itoa(offset%keys)})
	}
	return log
}

// reader reads a log through lanes, as a broker's subscriber does.
type reader struct {
	concurrency, batch, window int
	began                      time.Time // the timestamp of all records
	floor                      atomic.Int64
	read                       atomic.Int64
	said                       []string // its log, if it has one worker
}

// start delivers the log from the floor, until the function that it returns is called or the test ends.
func (r *reader) start(t *testing.T, log []record, handler message.HandlerFunc) (stop func()) {
	t.Helper()
	set := subscription.NewSet(time.Minute)
	messages, err := set.Start(t.Context(), func(_ context.Context, output *subscription.Output) (subscription.Run, error) {
		return func(ctx, stopping, patience context.Context) { r.feed(ctx, stopping, patience, output, log) }, nil
	})
	require.NoError(t, err)
	var handling sync.WaitGroup
	handling.Go(func() {
		for msg := range messages {
			handling.Go(func() {
				if _, err := handler(msg); err != nil {
					msg.Nack()
				}
				msg.Ack()
			})
		}
	})
	stop = func() {
		require.NoError(t, set.Close())
		handling.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (r *reader) feed(ctx, stopping, patience context.Context, output *subscription.Output, log []record) {
	var logger watermill.LoggerAdapter = watermill.NopLogger{}
	if r.concurrency == 1 {
		logger = lines{said: &r.said}
	}
	lanes := &subscription.Lanes[record]{
		Output: output, Log: subscription.NewLog(logger, nil),
		Concurrency: r.concurrency, Batch: r.batch, Window: r.window, NackDelay: time.Second,
		Message: func(ctx context.Context, one record, _ int) *message.Message {
			msg := message.NewMessage(strconv.Itoa(one.offset), nil)
			msg.Metadata.Set("key", one.key)
			msg.SetContext(ctx)
			consumer.WithStamp(msg, r.began, "log")
			return msg
		},
	}
	source := lanes.Open(ctx, stopping, patience, subscription.Hooks[record]{Floor: func(one record, through bool) {
		if r.floor.Store(int64(one.offset)); through {
			r.floor.Add(1)
		}
	}})
	defer source.Close()
	for log = log[r.floor.Load():]; len(log) > 0 && stopping.Err() == nil; {
		var entries []subscription.Entry[record]
		for _, one := range log[:min(source.Room(), len(log))] {
			entries = append(entries, subscription.Entry[record]{One: one, Key: one.key, Stamp: r.began})
		}
		r.read.Add(int64(len(entries)))
		source.Put(entries...)
		log = log[len(entries):]
	}
	<-stopping.Done()
}

// books are the outcomes of a consumer on the memory store.
type books struct {
	store *memory.Store

	mu     sync.Mutex
	events []consumer.Event
	done   []int // offsets, in the order of their commits
}

func newBooks() *books { return &books{store: memory.New()} }

// guard returns run behind a consumer.
func (b *books) guard(t *testing.T, run func(offset int) error) message.HandlerFunc {
	t.Helper()
	offsets := new(sync.Map) // by claim
	billing, err := consumer.New(b.store, consumer.Config{
		Name: "billing", Logger: slog.New(slog.DiscardHandler), OuterCodePassesThrough: true,
		Key: consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			key := dedup.Key{Scope: dedup.Global, ID: msg.UUID}
			claim, err := dedup.NewClaimID("billing", key)
			offsets.Store(claim, offsetOf(msg))
			return key, err
		}),
		OnEvent: func(_ context.Context, event consumer.Event) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.events = append(b.events, event)
			if offset, _ := offsets.Load(event.ClaimID); event.Kind == consumer.EventClaimed {
				b.done = append(b.done, offset.(int))
			}
		},
	})
	require.NoError(t, err)
	return billing.Middleware(plain(run))
}

func offsetOf(msg *message.Message) int {
	offset, _ := strconv.Atoi(msg.UUID) // it was made from one
	return offset
}

func plain(run func(offset int) error) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) { return nil, run(offsetOf(msg)) }
}

func (b *books) count(kind consumer.EventKind) (count int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, event := range b.events {
		if event.Kind == kind {
			count++
		}
	}
	return count
}

// pass lets the time of a bubble pass.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var errDown = errors.New("provider says 503")

func TestLanes_RunAsManyKeysAtOnceAsTheyHaveWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBooks(), &reader{concurrency: 64, window: 256}
		r.start(t, logOf(6400, 640), b.guard(t, func(int) error { time.Sleep(50 * time.Millisecond); return nil }))
		pass(time.Second + time.Millisecond)
		require.Equal(t, 64*20, b.count(consumer.EventClaimed))
		pass(4 * time.Second)
		require.EqualValues(t, 6400, r.floor.Load())
	})
}

func TestLanes_AFailingMessageDelaysOnlyItsKeyAndHoldsTheFloor(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			var mended atomic.Bool
			b, r := newBooks(), &reader{concurrency: 1, batch: batch, window: 20, began: time.Now()}
			r.start(t, logOf(1000, 100), b.guard(t, func(offset int) error {
				if offset == 7 && !mended.Load() {
					return dedup.RetryAfter(errDown, 10*time.Minute)
				}
				return nil
			}))
			pass(time.Minute)
			require.Equal(t, 990, b.count(consumer.EventClaimed), "all but the ten of its key")
			require.EqualValues(t, 7, r.floor.Load())
			require.Equal(t, 1, b.last().Lanes.Waiting)

			mended.Store(true)
			pass(9 * time.Minute)
			require.Equal(t, []int{7, 107, 207, 307, 407, 507, 607, 707, 807, 907}, b.committed()[990:])
			require.EqualValues(t, 1000, r.floor.Load())
			require.Equal(t, 10*time.Minute, b.last().Lanes.Oldest)
		})
	}
}

func TestLanes_MessagesWithoutAKeyWaitForNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBooks(), &reader{concurrency: 4, window: 8}
		r.start(t, []record{{0, ""}, {1, ""}, {2, ""}}, b.guard(t, func(offset int) error {
			return map[int]error{0: errDown}[offset]
		}))
		pass(0)
		require.ElementsMatch(t, []int{1, 2}, b.committed())
	})
}

func TestLanes_AStuckKeyFillsNoMoreThanTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, r := newBooks(), &reader{concurrency: 8, window: 50}
		r.start(t, logOf(100_000, 2), b.guard(t, func(offset int) error {
			return map[int]error{0: dedup.RetryAfter(errDown, time.Hour)}[offset]
		}))
		pass(time.Minute)
		require.EqualValues(t, 50, r.read.Load()-int64(len(b.committed())))
	})
}

func TestLanes_WithoutAConsumerARereadRepeatsNoMoreThanTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &reader{concurrency: 8, window: 50}
		r.start(t, logOf(1000, 1000), plain(func(offset int) error { return map[int]error{3: errDown}[offset] }))
		pass(time.Minute)
		require.EqualValues(t, 3, r.floor.Load())
		require.EqualValues(t, 53, r.read.Load())
	})
}

func TestLanes_AnOutageUsesUpNoMessagesAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		over := time.Now().Add(10 * time.Minute)
		b, r := newBooks(), &reader{concurrency: 64, window: 256}
		r.start(t, logOf(5000, 5000), b.guard(t, func(int) error {
			if runs.Add(1); time.Now().Before(over) {
				return errDown
			}
			return nil
		}))
		pass(10*time.Minute - time.Millisecond)
		require.Zero(t, b.count(consumer.EventDead))
		require.Less(t, runs.Load(), int32(256+2*600/5))
		require.True(t, b.last().Lanes.Braking)

		pass(time.Minute)
		require.Len(t, b.committed(), 5000)
	})
}

func TestLanes_DuplicatesAndDeadLettersNeitherSetNorWaitForTheBrake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, log := newBooks(), logOf(1000, 1000)
		stop := (&reader{concurrency: 4, window: 256}).start(t, log[40:], b.guard(t, func(offset int) error {
			if offset < 500 {
				return dedup.Permanent(errDown)
			}
			return nil
		}))
		pass(0)
		stop()
		require.Equal(t, 460, b.count(consumer.EventDead))

		(&reader{concurrency: 4, window: 256}).start(t, log, b.guard(t, func(int) error { return errDown }))
		pass(10 * time.Second)
		require.Equal(t, 500, b.count(consumer.EventDuplicate))
		require.True(t, b.last().Lanes.Braking)
	})
}

func TestLanes_TheBrakeAlsoServesAHandlerWithoutAConsumer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		var mended atomic.Bool
		r := &reader{concurrency: 1, window: 256}
		stop := r.start(t, logOf(1000, 1000), plain(func(int) error {
			if runs.Add(1); mended.Load() {
				return nil
			}
			return errDown
		}))
		pass(time.Minute)
		require.InDelta(t, 32+60+12, runs.Load(), 2)
		mended.Store(true)
		pass(time.Minute)
		stop()
		require.Equal(t, []string{feedback.BrakeOn + ": every recent message was nacked", feedback.BrakeOff}, r.said)
	})
}

// Three readers of one log are the worst that a rebalance or a frozen process can lead to.
func TestLanes_ThreeOwnersAtOnceKeepEachKeyInOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { threeOwners(t, seed) })
		})
	}
}

func threeOwners(t *testing.T, seed uint64) {
	t.Helper()
	const records, keys = 300, 12
	var mu sync.Mutex
	var ran []int // a batch that is rolled back leaves entries too
	random, b, log := rand.New(rand.NewPCG(seed, 0)), newBooks(), logOf(records, keys)
	draw := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}
	handler := b.guard(t, func(offset int) error {
		if time.Sleep(time.Duration(draw(40)) * time.Millisecond); draw(10) == 0 {
			return errDown
		}
		mu.Lock()
		defer mu.Unlock()
		ran = append(ran, offset)
		return nil
	})
	var owners []*reader
	for range 3 {
		owner := &reader{concurrency: 1 + draw(8), batch: draw(2) * 5, window: 5 + draw(50)}
		stop := owner.start(t, log, handler)
		pass(time.Duration(draw(2000)) * time.Millisecond)
		stop()
		owner.start(t, log, handler)
		owners = append(owners, owner)
	}
	pass(time.Hour)
	for _, owner := range owners {
		require.EqualValues(t, records, owner.floor.Load())
	}
	require.Len(t, b.committed(), records)
	slices.Reverse(ran)
	seen, next := make(map[int]bool), make(map[int]int)
	for _, offset := range ran { // the last run of each is the one that was committed
		if later, has := next[offset%keys]; !seen[offset] {
			require.True(t, !has || later == offset+keys, "%d has run before %d", offset, later)
			seen[offset], next[offset%keys] = true, offset
		}
	}
	require.Len(t, seen, records)
}

func (b *books) last() consumer.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.events[len(b.events)-1]
}

func (b *books) committed() []int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.done)
}
