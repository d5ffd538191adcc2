package sqs

import (
	"container/list"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/deadline"
)

// receipt is one receive of a message.
type receipt struct {
	types.Message
	group string        // empty on a standard queue, where a group means no order
	asked time.Time     // before the receive
	taken *list.Element // in the reader's intake
	// note is that of its last delivery, or nil. Only its worker uses it.
	note *flow.Note

	// The mutex of its receipts guards the rest.
	hiddenUntil time.Time // roughly
	state       state
	due         time.Time // when a returned message is to be visible
}

type state int

const (
	held     state = iota // it waits or runs, and is kept hidden
	acked                 // it is to be deleted
	returned              // it is to be visible when it is due
)

func (r *receipt) receives() int { return number(r.Attributes["ApproximateReceiveCount"]) }

func (r *receipt) sentAt() time.Time {
	if millis, err := strconv.ParseInt(r.Attributes["SentTimestamp"], 10, 64); err == nil {
		return time.UnixMilli(millis)
	}
	return time.Time{}
}

// receipts are the messages of which SQS has yet to be told. If it never is, they are redelivered, and their claims decide.
type receipts struct {
	*reader
	woken chan struct{} // has a value when a request may be due

	mu      sync.Mutex // guards the rest
	open    []*receipt
	acks    int       // since the last request
	flushAt time.Time // when acks no longer wait for others to fill their request; zero for no such time
}

func (r *reader) newReceipts() *receipts { return &receipts{reader: r, woken: make(chan struct{}, 1)} }

func (all *receipts) take(messages []types.Message, asked time.Time) (taken []*receipt) {
	for _, one := range messages {
		r := &receipt{Message: one, asked: asked, taken: all.intake.Take(), hiddenUntil: time.Now().Add(all.config.Visibility)}
		if all.queue.fifo {
			r.group = one.Attributes["MessageGroupId"]
		}
		all.warnOfAge(r)
		taken = append(taken, r)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.open = append(all.open, taken...)
	return taken
}

func (all *receipts) hasScarce() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(all.open, func(one *receipt) bool { return one.state == held && all.isScarce(one) })
}

func (all *receipts) ack(one *receipt) {
	all.intake.Settle(one.taken, true)
	all.mu.Lock()
	defer all.mu.Unlock()
	if one.state, all.acks = acked, all.acks+1; all.acks >= mostInRequest {
		ring(all.woken)
	}
}

// giveBack makes a chain visible again after a delay; see [queue.delayOf].
func (all *receipts) giveBack(some []*receipt, asked time.Duration, blameless bool) {
	for _, one := range some {
		all.warnOfBudgets(one)
		all.intake.Settle(one.taken, false)
	}
	due := time.Now().Add(all.queue.delayOf(some, asked, blameless))
	all.mu.Lock()
	for _, one := range some {
		one.state, one.due = returned, due
	}
	all.mu.Unlock()
	all.flushIn(linger)
}

// linger is how long an answer waits for others to share its request, if no backlog is waiting.
const linger = 100 * time.Millisecond

func (all *receipts) flushIn(wait time.Duration) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if at := time.Now().Add(wait); all.flushAt.IsZero() || at.Before(all.flushAt) {
		all.flushAt = at
		ring(all.woken)
	}
}

// ring leaves a value in a channel with room for one.
func ring(woken chan<- struct{}) {
	select {
	case woken <- struct{}{}:
	default:
	}
}

// keep tells SQS what is due until ctx ends, and then the rest.
//
// Invariant: its rounds do not overlap, so an extension never overtakes the return of its message.
func (all *receipts) keep(ctx context.Context) {
	lasting := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		all.flushIn(all.config.Visibility / 6)
		all.mu.Lock()
		wait := time.Until(all.flushAt)
		if wait <= 0 {
			all.flushAt = time.Time{}
		}
		all.mu.Unlock()
		if !all.tell(lasting, wait <= 0) {
			deadline.Sleep(ctx, time.Second)
			all.flushIn(0)
		} else if wait > 0 {
			deadline.SleepOr(ctx, wait, all.woken)
		}
	}
	all.tell(lasting, true)
}

// answersAtOnce bounds the open requests of a round. A call may have 10,000 messages, and Lambda allows 1,024 connections and files.
const answersAtOnce = 64

// tell makes one round of requests, and reports whether none has to be repeated. Without flush it sends only full requests.
func (all *receipts) tell(ctx context.Context, flush bool) (done bool) {
	deletions, changes := all.due(flush)
	ctx, cancel := context.WithTimeout(ctx, min(max(all.config.Visibility/4, 2*time.Second), requestTimeout))
	defer cancel()
	var requests errgroup.Group
	requests.SetLimit(answersAtOnce)
	for batch := range slices.Chunk(deletions, mostInRequest) {
		requests.Go(func() error { all.delete(ctx, batch); return nil })
	}
	for batch := range slices.Chunk(changes, mostInRequest) {
		requests.Go(func() error { all.change(ctx, batch); return nil })
	}
	_ = requests.Wait() // each answer has its error
	return all.note(append(deletions, changes...))
}

// answer is the entry of a request for a message, which was in this state.
type answer struct {
	of     *receipt
	state  state
	hidden time.Duration // from now, in whole seconds
	err    error
}

func (all *receipts) due(flush bool) (deletions, changes []answer) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, one := range all.open {
		most := max(longestHidden-time.Minute-time.Since(one.asked), 0)
		switch {
		case one.state == acked:
			deletions = append(deletions, answer{of: one, state: acked})
		case !flush:
		case one.state == returned:
			changes = append(changes, answer{of: one, state: returned, hidden: wholeSeconds(min(time.Until(one.due), most))})
		case time.Until(one.hiddenUntil) < min(all.config.Visibility*2/3, most):
			changes = append(changes, answer{of: one, state: held, hidden: wholeSeconds(min(all.config.Visibility, most))})
		}
	}
	if all.acks = 0; !flush {
		all.acks = len(deletions) % mostInRequest
	}
	return deletions[:len(deletions)-all.acks], changes
}

// wholeSeconds rounds up.
func wholeSeconds(d time.Duration) time.Duration {
	return (max(d, 0) + time.Second - 1).Truncate(time.Second)
}

// note takes the results of a round, and reports whether none has to be repeated.
func (all *receipts) note(answers []answer) (done bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	closed := make(map[*receipt]bool, len(answers))
	done = true
	for _, one := range answers {
		switch {
		case one.state == held && one.err == nil:
			one.of.hiddenUntil = time.Now().Add(one.hidden)
		case one.state == held && isFinal(one.err): // its time ran out, and another receive may have it
			one.of.hiddenUntil = one.of.asked.Add(longestHidden)
		case one.err == nil, isFinal(one.err):
			closed[one.of] = true
		default:
			closed[one.of], done = one.state != held && time.Now().After(one.of.hiddenUntil), false
		}
		if one.err != nil && one.state == acked {
			all.log.Fault("delete", "Message can't be deleted; it may be redelivered", one.err, nil)
		} else if one.err != nil {
			all.log.Fault("visibility", "Visibility of a message can't be changed; it may be redelivered early or late", one.err, nil)
		}
	}
	all.open = slices.DeleteFunc(all.open, func(one *receipt) bool { return closed[one] })
	return done
}

func (all *receipts) delete(ctx context.Context, batch []answer) {
	entries := make([]types.DeleteMessageBatchRequestEntry, len(batch))
	for i, one := range batch {
		entries[i] = types.DeleteMessageBatchRequestEntry{Id: entryID(i), ReceiptHandle: one.of.ReceiptHandle}
	}
	said, err := all.config.Client.DeleteMessageBatch(ctx, &sdk.DeleteMessageBatchInput{QueueUrl: &all.queue.url, Entries: entries})
	results := slices.Repeat([]error{err}, len(batch))
	if err == nil {
		results = resultsOf(len(batch), said.Successful, func(one types.DeleteMessageBatchResultEntry) *string { return one.Id }, said.Failed)
	}
	for i := range batch {
		batch[i].err = results[i]
	}
}

func (all *receipts) change(ctx context.Context, batch []answer) {
	entries := make([]types.ChangeMessageVisibilityBatchRequestEntry, len(batch))
	for i, one := range batch {
		entries[i] = types.ChangeMessageVisibilityBatchRequestEntry{Id: entryID(i), ReceiptHandle: one.of.ReceiptHandle, VisibilityTimeout: int32(one.hidden.Seconds())}
	}
	said, err := all.config.Client.ChangeMessageVisibilityBatch(ctx, &sdk.ChangeMessageVisibilityBatchInput{QueueUrl: &all.queue.url, Entries: entries})
	results := slices.Repeat([]error{err}, len(batch))
	if err == nil {
		results = resultsOf(len(batch), said.Successful, func(one types.ChangeMessageVisibilityBatchResultEntry) *string { return one.Id }, said.Failed)
	}
	for i := range batch {
		batch[i].err = results[i]
	}
}
