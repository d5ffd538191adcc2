package sqs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// A message has two budgets at SQS. After maxReceiveCount receives it goes to the queue's own dead letters, and when its retention is
// over it is deleted, hidden or not. A return that uses up no attempt would use up receives for ever, so its delay grows.

// longestBackoff lets a day of outage take 160 receives, and 1000 last for most of a week.
const longestBackoff = 10 * time.Minute

// backoff is the least delay after a message's nth receive, if that has counted no attempt.
func backoff(receives int) time.Duration {
	if receives <= 1 {
		return 0
	}
	return min(time.Second<<min(receives-1, 20), longestBackoff)
}

// outlasts returns how long an outage may be before the queue's redrive policy takes its messages.
func (q *queue) outlasts() (outage time.Duration) {
	for receives := range min(q.mostReceives, 10_000) {
		outage += backoff(receives)
	}
	return outage
}

// isScarce reports whether a message has used up half of the receives that its queue allows.
func (r *reader) isScarce(one *receipt) bool {
	return subscription.IsScarce(one.receives(), r.queue.mostReceives)
}

// age is false if the message has no timestamp, or this clock is behind.
func (r *receipt) age() (_ time.Duration, known bool) {
	sent := r.sentAt()
	return time.Since(sent), !sent.IsZero() && time.Since(sent) >= 0
}

func (q *queue) keeps() time.Duration { return max(q.retention, time.Duration(q.raised.Load())) }

// reread asks for the retention at most once a minute, since an operator who follows the log raises it.
func (q *queue) reread() {
	if now, last := time.Now().Unix(), q.asked.Load(); now-last < 60 || !q.asked.CompareAndSwap(last, now) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if fresh, err := q.of.read(ctx, q.url); err == nil { // otherwise the message goes the safe way
		q.raised.Store(int64(fresh.retention))
	}
}

// timeLeft is how long the queue keeps a message from now. If SQS should have deleted it long ago, that is not known.
func (q *queue) timeLeft(one *receipt) time.Duration {
	if age, known := one.age(); known && age < q.keeps()+longestBackoff {
		return q.keeps() - age
	}
	return q.keeps()
}

// isLastTry reports whether a message may be gone before it could be received again.
func (q *queue) isLastTry(one *receipt) bool {
	return q.timeLeft(one) < min(q.keeps()/8, longestBackoff)
}

// delayOf returns how long a chain stays hidden, given the delay that was asked for. blameless means that no attempt was counted. The
// attempts of others end by themselves, unless they are more than the queue allows.
func (q *queue) delayOf(some []*receipt, asked time.Duration, blameless bool) time.Duration {
	first := some[0]
	if blameless || q.mostReceives > 0 && first.receives() > q.mostReceives/2 && first.receives() > 2*mostInRequest {
		least := backoff(first.receives())
		if age, known := first.age(); known { // its receives may have been quick attempts
			least = min(least, age)
		}
		asked = max(asked, least)
	}
	for _, one := range some {
		asked = min(asked, q.timeLeft(one)/2)
	}
	return asked
}

var (
	errLastReceive = errors.New("it has been received maxReceiveCount times")
	errRetention   = errors.New("the retention of its queue is nearly over")
)

// warnOfBudgets is given a message that goes back to its queue.
func (r *reader) warnOfBudgets(one *receipt) {
	if most := r.queue.mostReceives; most > 0 && one.receives() >= most {
		r.log.Fault("redrive policy", "Message is unfinished, and SQS moves it to the queue's dead-letter queue", errLastReceive,
			watermill.LogFields{"next": "start a redrive in SQS, and raise maxReceiveCount"})
	} else if r.queue.isLastTry(one) {
		r.log.Fault("retention", "Message is unfinished, and SQS is about to delete it", errRetention,
			watermill.LogFields{"next": "raise MessageRetentionPeriod at once"})
	}
}

// warnOfAge is given each message that is received. Those behind it in a backlog may expire unseen.
func (r *reader) warnOfAge(one *receipt) {
	if age, _ := one.age(); age > r.queue.keeps()/4*3 && !one.sentAt().IsZero() {
		r.queue.reread()
	}
	if left := r.queue.timeLeft(one); left < r.queue.keeps()/4 {
		r.log.Fault("age", "Messages have waited for most of the queue's retention, and SQS deletes them at its end", errRetention,
			watermill.LogFields{"left": left.Round(time.Second).String(), "next": "raise MessageRetentionPeriod, and find what holds the consumer up"})
	}
}

// warnOfPolicy names a redrive policy that takes messages away too soon.
func (r *reader) warnOfPolicy() {
	q, needed := r.queue, r.config.MaxAttempts
	if q.fifo { // a message is also received with each attempt of those before it
		needed *= mostInRequest
	}
	next := watermill.LogFields{"next": "raise maxReceiveCount to 1000, since outages use up receives too, or remove the policy"}
	switch {
	case q.mostReceives == 0:
	case q.mostReceives < needed:
		r.log.Error("Redrive policy of the queue can take a message away before its last attempt",
			fmt.Errorf("maxReceiveCount is %d, and MaxAttempts %d needs %d", q.mostReceives, r.config.MaxAttempts, needed), next)
	case q.outlasts() < min(q.retention, 24*time.Hour):
		r.log.Error("Redrive policy of the queue takes healthy messages away in a long outage",
			fmt.Errorf("maxReceiveCount is %d, which covers an outage of %v", q.mostReceives, q.outlasts()), next)
	}
}
