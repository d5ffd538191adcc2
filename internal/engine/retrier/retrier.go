// Package retrier takes the deferred messages of one subscription from the store when they are due, and has them
// delivered. Any number of processes may do so: a lease keeps them apart, and where that fails, the claim decides.
package retrier

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Config is what a [Retrier] needs. All fields but Gate are required.
type Config struct {
	Store *roles.Store
	Of    store.Retrier
	// Concurrency is how many messages may be in flight. Limit is how many the consumer may have deferred.
	Concurrency, Limit int
	// PollEvery is the longest time between looks at the store, and Lease the longest that a delivery takes.
	PollEvery, Lease time.Duration
	// Brake is that of the subscription, and Interval returns its pace.
	Brake    *feedback.Brake
	Interval func() time.Duration
	// Gate is closed while nothing is to be taken.
	Gate *feedback.Gate
	// Deliver blocks until a message has an answer, or is waited for no longer.
	Deliver func(due store.Due) Answer
	// Told is given the result of each look at the store.
	Told func(err error)
}

// Answer is what has become of a delivery.
type Answer struct {
	// Acked finishes the message. Otherwise it is due again after Delay.
	Acked bool
	Delay time.Duration
	// Abandoned means that its handler is still running, so its lease stays.
	Abandoned bool
	// Outcome is what its consumer has told.
	Outcome feedback.Outcome
	// Amended is nil, or the metadata with which the message is to wait.
	Amended map[string]string
}

// Retrier is safe for concurrent use.
type Retrier struct {
	config Config
	count  atomic.Int64 // of the consumer's deferred messages, roughly
	busy   atomic.Int64
	woken  chan struct{} // has a value when next was lowered

	// counting keeps deliveries that run side by side from taking the same room. begun and ended count the messages that have got room.
	counting     sync.Mutex
	begun, ended atomic.Int64

	mu    sync.Mutex
	next  time.Time // when to look at the store
	urged bool      // next is sooner than the usual poll
	// beyond counts for each tenant what this process has deferred since the limit was reached.
	beyond map[string]int
}

// New returns a retrier, which does nothing until [Retrier.Run].
func New(config Config) *Retrier {
	return &Retrier{config: config, woken: make(chan struct{}, 1), beyond: make(map[string]int)}
}

// HasRoom reports whether a message may be deferred. tenant is its header [headers.Tenant].
//
// One tenant may have used up the consumer's limit. So each tenant may add a small share beyond it, until the limit is reached twice.
func (r *Retrier) HasRoom(tenant string) bool {
	room, limit := r.Room(), r.config.Limit
	r.mu.Lock()
	defer r.mu.Unlock()
	if room > 0 {
		clear(r.beyond)
	}
	return room > 0 || tenant != "" && room > -limit && r.beyond[tenant] < max(min(limit/4, largestShare), 1)
}

// largestShare is how many messages of one tenant a process defers beyond the limit.
const largestShare = 1000

// countFor notes that a message has come or gone.
func (r *Retrier) countFor(message store.Deferred, change int) {
	if message.ClaimID.IsZero() || change < 0 && r.count.Load() == 0 { // as the store counts
		return
	}
	if tenant := message.Metadata[headers.Tenant]; r.Room() <= 0 && tenant != "" {
		r.mu.Lock()
		if r.beyond[tenant] += change; r.beyond[tenant] <= 0 {
			delete(r.beyond, tenant)
		}
		r.mu.Unlock()
	}
	r.count.Add(int64(change))
}

// Room returns how many messages are missing to the limit. What other processes defer is seen within five polls.
func (r *Retrier) Room() int { return r.config.Limit - int(r.count.Load()) }

// ErrFull is the error of [Retrier.Defer] for a message that finds no room.
var ErrFull = errors.New("the consumer has reached its limit of deferred messages")

// Defer stores a message if there is room, and makes sure that it is taken in time.
func (r *Retrier) Defer(ctx context.Context, message store.Deferred, delay time.Duration) error {
	if !r.takeRoom(message) {
		return ErrFull
	}
	defer r.ended.Add(1)
	first, err := r.config.Store.Deferring.Defer(ctx, message, delay)
	if err != nil {
		r.countFor(message, -1)
	} else if first {
		r.lookIn(delay)
	}
	return err
}

// takeRoom counts a message before it is stored, or reports false.
func (r *Retrier) takeRoom(message store.Deferred) bool {
	r.counting.Lock()
	defer r.counting.Unlock()
	if !r.HasRoom(message.Metadata[headers.Tenant]) {
		return false
	}
	r.countFor(message, 1)
	r.begun.Add(1)
	return true
}

// DeferAll is Defer for messages with claims, in their order and without a delay. After an error, the first few may be stored.
func (r *Retrier) DeferAll(ctx context.Context, messages []store.Deferred) (err error) {
	together := r.config.Store.BatchDeferring
	if together == nil {
		for i := 0; i < len(messages) && err == nil; i++ {
			err = r.Defer(ctx, messages[i], 0)
		}
		return err
	}
	count := int64(len(messages))
	if !r.takeRoomOfBatch(count) {
		return ErrFull
	}
	defer r.ended.Add(count)
	due, err := together.DeferAll(ctx, messages)
	if err != nil {
		r.count.Add(-count)
	} else if due {
		r.lookIn(0)
	}
	return err
}

// takeRoomOfBatch is takeRoom for messages that get no share beyond the limit.
func (r *Retrier) takeRoomOfBatch(count int64) bool {
	r.counting.Lock()
	defer r.counting.Unlock()
	if int64(r.Room()) < count {
		return false
	}
	r.count.Add(count)
	r.begun.Add(count)
	return true
}

// lookIn makes the next look come no later than after wait.
func (r *Retrier) lookIn(wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at := time.Now().Add(wait); at.Before(r.next) {
		r.next, r.urged = at, true
		select {
		case r.woken <- struct{}{}:
		default:
		}
	}
}

// tendEvery is the number of polls from one tending to the next.
const tendEvery = 5

// Run delivers messages until ctx ends, and then waits for those in flight.
func (r *Retrier) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	var tended time.Time
	for quiet := false; r.await(ctx); {
		var err error
		if every := tendEvery * r.config.PollEvery; time.Since(tended) >= every {
			if err = r.tend(ctx, every); err == nil {
				tended = time.Now()
			}
		}
		var taken []store.Due
		if err == nil && !quiet {
			taken, err = r.take(ctx)
		}
		if ctx.Err() == nil {
			r.config.Told(err)
		}
		for _, due := range taken {
			r.busy.Add(1)
			running.Go(func() { r.retry(ctx, due) })
		}
		quiet = err == nil && len(taken) == 0 && r.rest(ctx)
	}
}

// await waits until it is time to look, and sets the time of the look after that. It reports false when ctx has ended.
func (r *Retrier) await(ctx context.Context) bool {
	for ctx.Err() == nil {
		r.mu.Lock()
		left := time.Until(r.next)
		if left <= 0 {
			r.next, r.urged = time.Now().Add(r.config.PollEvery), false
		}
		r.mu.Unlock()
		if left <= 0 {
			return true
		}
		deadline.SleepOr(ctx, left, r.woken)
	}
	return false
}

// A rest ends after restPolls intervals, or after longestRest: a retrier that has not tended for five minutes counts as gone.
const restPolls, longestRest = 60, 2 * time.Minute

// rest leaves the polls to the store, while the consumer has no deferred message. It reports whether none has come.
func (r *Retrier) rest(ctx context.Context) (quiet bool) {
	idling := r.config.Store.Idling
	if idling == nil || r.count.Load() > 0 || r.busy.Load() > 0 {
		return false
	}
	news, stop := idling.WatchDeferred(ctx, r.config.Of, r.config.PollEvery)
	defer stop()
	r.mu.Lock()
	if news == nil || r.urged {
		r.mu.Unlock()
		return false
	}
	length := min(restPolls*r.config.PollEvery, longestRest)
	r.next = time.Now().Add(length)
	r.mu.Unlock()
	select {
	case <-news:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.next = time.Time{}
	case <-r.woken:
		r.lookIn(r.config.PollEvery)
	case <-time.After(length):
		return true
	case <-ctx.Done():
	}
	return false
}

// storeTimeout bounds each use of the store.
const storeTimeout = 10 * time.Second

func (r *Retrier) tend(ctx context.Context, every time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	ended := r.ended.Load()
	count, err := r.config.Store.Deferring.TendDeferred(ctx, r.config.Of, every/2, max(2*r.config.Limit, r.config.Limit)) // the first may overflow
	if err == nil {
		// The store may or may not have counted the messages that were deferred meanwhile.
		r.counting.Lock()
		defer r.counting.Unlock()
		r.count.Store(min(max(r.count.Load(), int64(count)), int64(count)+r.begun.Load()-ended))
	}
	return err
}

// shortestPause keeps a message that is due, and locked by another process, from being asked for without a break.
const shortestPause = 5 * time.Millisecond

// take takes as many due messages as may start now.
func (r *Retrier) take(ctx context.Context) ([]store.Due, error) {
	free, brake := r.config.Concurrency-int(r.busy.Load()), r.config.Brake
	if free == 0 || r.config.Gate.IsClosed() { // the end of a delivery wakes it, or the next poll
		return nil, nil
	}
	if left := brake.Ask(feedback.Retry, r.config.Interval()); left > 0 {
		r.lookIn(left)
		return nil, nil
	}
	if brake.On() {
		free = 1
	}
	// A stop gives it a moment: what was taken without our learning of it would wait for its lease.
	asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { deadline.Sleep(asking, time.Second); cancel() })()
	taken, next, err := r.config.Store.Deferring.TakeDeferred(asking, r.config.Of, free, r.config.Lease)
	if len(taken) == 0 {
		brake.Wasted(feedback.Retry)
	}
	if err == nil {
		r.lookIn(max(next, shortestPause))
	}
	return taken, err
}

// retry delivers a message and records its answer.
func (r *Retrier) retry(ctx context.Context, due store.Due) {
	answer := r.config.Deliver(due)
	if answer.Acked && answer.Outcome == feedback.Neutral {
		r.config.Brake.Wasted(feedback.Retry)
	}
	if answer.Amended != nil {
		due.Metadata, due.Amended = answer.Amended, true
	}
	if !answer.Abandoned {
		r.record(ctx, due, answer)
	}
	r.busy.Add(-1)
	r.lookIn(0)
}

// record tries until it succeeds, the retrier stops or the lease is over. The message is then delivered again.
func (r *Retrier) record(ctx context.Context, due store.Due, answer Answer) {
	for began := time.Now(); time.Since(began) < r.config.Lease; deadline.Sleep(ctx, r.config.PollEvery/4) {
		writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
		var err error
		if !answer.Acked {
			err = r.config.Store.Deferring.ReturnDeferred(writing, due, answer.Delay)
		} else if err = r.config.Store.Deferring.FinishDeferred(writing, due); err == nil {
			r.countFor(due.Deferred, -1)
		}
		if cancel(); err == nil || ctx.Err() != nil {
			return
		}
		r.config.Told(err)
	}
}
