package sqs

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/outbox"
)

// chain is what one receive has brought of a FIFO group, in order. On a standard queue it is one message.
//
// Invariant: SQS gives out nothing of a group while one of its messages is hidden, and then begins with the oldest. So order
// holds if each message of a chain starts only after the previous one was acked.
type chain []*receipt

// backlog delivers received messages to their handler, and passes the outcomes on to receipts.
type backlog struct {
	*reader
	receipts                *receipts
	ctx, stopping, patience context.Context //nolint:containedctx // they last as long as the backlog; see subscription.Run
	// deadline is when the process of a function is killed; zero elsewhere.
	deadline time.Time
	shrunk   chan struct{} // has a value when there may be room
	working  sync.WaitGroup

	mu      sync.Mutex // guards the rest
	waiting []chain
	workers int
	kept    int // chains that wait for their retry in this process
}

// mostKept is how many chains may be kept before no more are received.
const mostKept = 100

func (r *reader) newBacklog(ctx, stopping, patience context.Context) *backlog {
	return &backlog{reader: r, receipts: r.newReceipts(), ctx: ctx, stopping: stopping, patience: patience, shrunk: make(chan struct{}, 1)}
}

// put adds the messages of one receive. After working.Wait, each is acked or returned.
func (b *backlog) put(received []*receipt) {
	b.mu.Lock()
	defer b.mu.Unlock()
	places := make(map[string]int)
	for _, one := range received {
		place, known := places[one.group]
		if !known || one.group == "" {
			place, b.waiting = len(b.waiting), append(b.waiting, nil)
		}
		places[one.group], b.waiting[place] = place, append(b.waiting[place], one)
	}
	b.dispatch()
}

// room returns how many more messages would give each worker its next delivery.
func (b *backlog) room() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.kept >= mostKept {
		return 0
	}
	room := (2*b.config.Concurrency - b.workers) * b.config.Batch
	for _, one := range b.waiting {
		room -= min(len(one), b.config.Batch)
	}
	return room
}

// dispatch gives chains to idle workers. Its caller holds the mutex.
func (b *backlog) dispatch() {
	for len(b.waiting) > 0 && b.workers < b.config.Concurrency {
		j := &job{backlog: b}
		handover := &subscription.Handover[*receipt]{
			Output: b.output, Log: b.log, Batch: b.config.Batch, NackDelay: b.config.NackDelay, Brake: b.brake, Returns: true,
			Message: j.message, Settle: j.settle,
		}
		for taken := 0; len(b.waiting) > 0 && taken < handover.Room(); b.waiting = b.waiting[1:] {
			j.chains, taken, b.waiting[0] = append(j.chains, b.waiting[0]), taken+len(b.waiting[0]), nil
		}
		b.workers++
		b.working.Go(func() {
			handover.Deliver(b.ctx, b.stopping, b.patience, slices.Concat(j.chains...))
			b.finish(j)
		})
	}
}

func (b *backlog) finish(j *job) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.workers, b.waiting = b.workers-1, slices.Insert(b.waiting, 0, j.chains...)
	switch {
	case len(b.waiting) > 0: // their acks will fill the request
	case b.workers > 0:
		b.receipts.flushIn(linger)
	default:
		b.receipts.flushIn(0)
	}
	b.dispatch()
	ring(b.shrunk)
}

// job is the chains of one worker, as far as they are unfinished.
type job struct {
	*backlog
	chains []chain
}

func (j *job) message(ctx context.Context, one *receipt) *message.Message {
	msg := one.decode(j.typed)
	if !j.queue.takesCopyOf(one, msg) {
		msg.Metadata[metadataLimit] = strconv.Itoa(j.queue.mostBytes)
	}
	msg.SetContext(ctx)
	consumer.WithStamp(msg, one.sentAt(), "sqs")
	note := flow.NoteOf(msg)
	one.note, note.Last = note, j.queue.isLastTry(one)
	if note.Again, note.KilledAt = one.receives() > 1, j.deadline; one.group != "" {
		note.Key = cmp.Or(msg.Metadata[outbox.MetadataKey], one.group)
	}
	return msg
}

// settle takes the outcome of the job's first message. Unless that is an ack, the rest of its chain goes back with it.
func (j *job) settle(one *receipt, became subscription.Outcome, away time.Duration) (goOn bool) {
	if became != subscription.Acked {
		if became == subscription.Nacked && j.deadline.IsZero() && j.output.Keeps(one.note, j.isScarce(one)) && time.Since(one.asked)+away < longestHidden/2 {
			j.keep(j.chains[0], away)
		} else {
			j.receipts.giveBack(j.chains[0], away, j.isBlameless(one, became))
		}
		j.chains = j.chains[1:]
		return false
	}
	j.receipts.ack(one)
	if j.chains[0] = j.chains[0][1:]; len(j.chains[0]) == 0 {
		j.chains = j.chains[1:]
	}
	return true
}

// keep delivers a chain again after a delay, which costs it no receive.
func (b *backlog) keep(some chain, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.kept++
	b.working.Go(func() {
		deadline.Sleep(b.stopping, min(delay, b.queue.timeLeft(some[0])/2))
		b.mu.Lock()
		defer b.mu.Unlock()
		b.kept, b.waiting = b.kept-1, append(b.waiting, some)
		b.dispatch()
	})
}

// isBlameless reports whether a message goes back without a counted attempt, and may do so again and again. A process stops only once.
func (j *job) isBlameless(one *receipt, became subscription.Outcome) bool {
	if j.deadline.IsZero() && j.stopping.Err() != nil {
		return false
	}
	return became != subscription.Nacked || one.note != nil && one.note.Outcome() == feedback.Neutral
}
