package consumer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

// A round trip to the database costs several times more than its statements. If a subscriber knows the next
// message, its claim is sent with the previous COMMIT, and its handler starts with an open transaction: two
// round trips per message instead of three.

// begun is a transaction that waits for its message.
type begun struct {
	by    *Consumer
	claim store.Claim
	unit  store.Unit
	keep  func() bool // cancels the timeout
}

// end rolls the transaction back. That wastes a round trip, so none is opened in advance for a while.
func (b *begun) end() {
	b.keep()
	b.by.claimAhead.resting.Store(time.Now().Add(claimAheadRest).UnixNano())
	_ = b.unit.Rollback(context.Background()) // else it ends with its connection
}

// WithNext lets a subscriber announce the message that follows msg if msg is acked, so that the consumer
// can claim it in advance. next is called at most once, before the ack, and returns nil if the message is
// unknown. The subscriber must deliver the returned message next, or call [Feedback.GiveBack] for it.
func WithNext(msg *message.Message, next func() *message.Message) { arrive(msg).next = next }

// claimAhead limits how long a transaction waits for the next message. If a middleware delays or drops
// messages, as a throttle does, each message opens its own transaction.
type claimAhead struct {
	resting atomic.Int64 // until then, in Unix nanoseconds
	wait    *deadline.Shared
}

const (
	longestWait    = 50 * time.Millisecond
	claimAheadRest = 10 * time.Second
	// quickHandler is the longest handler run for which saving a round trip matters. Slower handlers would keep the
	// connection from other workers, as when a pooler has fewer connections than there are workers.
	quickHandler = 20 * time.Millisecond
)

// commitAndClaimAhead commits a delivery's unit of work, and begins that of the next one if it is known.
func (c *Consumer) commitAndClaimAhead(ctx context.Context, d *delivery, unit store.Unit) error {
	can, is := unit.(store.Onward)
	if !is || d.from == nil || d.from.next == nil || c.identity.Shadow || d.spent[running] > quickHandler ||
		time.Now().UnixNano() < c.claimAhead.resting.Load() {
		return unit.Commit(ctx)
	}
	msg := d.from.next()
	d.from.next = nil
	if msg == nil || isRedriven(msg) {
		return unit.Commit(ctx)
	}
	next := c.newDelivery(nil)
	next.origin, next.deferral = arrive(msg), d.deferral
	if next.origin.MayHaveKilled() || c.lookAt(ctx, next, msg) != nil { // reported when the message is delivered
		return unit.Commit(ctx)
	}
	opened, err := can.CommitAndBegin(ctx, next.claim)
	if opened != nil {
		c.keep(ctx, FeedbackFor(msg), &begun{by: c, claim: next.claim, unit: opened})
	}
	return err
}

// lookAt is identifyMessage for the handler's next message. It runs in the current message's context, and
// recovers a panic so that the current message is unaffected.
func (c *core) lookAt(ctx context.Context, d *delivery, msg *message.Message) (err error) {
	own := msg.Context()
	defer msg.SetContext(own)
	msg.SetContext(inside(ctx, msg))
	defer func() {
		if fault := recover(); fault != nil {
			err = panicked(fault)
		}
	}()
	return c.identifyMessage(d, msg)
}

// keep lets a transaction wait for its message.
func (c *Consumer) keep(ctx context.Context, of Feedback, waiting *begun) {
	wait := c.claimAhead.wait.Within(ctx)
	waiting.keep = context.AfterFunc(wait, of.GiveBack)
	of.said.begun.Store(waiting)
	if wait.Err() != nil { // already expired
		of.GiveBack()
	}
}

// claimedAhead returns the transaction opened in advance for a delivery, or nil.
func (c *Consumer) claimedAhead(all []*delivery) store.Batch {
	d := all[0]
	if len(all) > 1 || d.from == nil {
		return nil
	}
	switch found := d.from.begun.Swap(nil); {
	case found == nil:
		return nil
	case found.by != c || found.claim != d.claim:
		found.end()
		return nil
	default:
		found.keep()
		return batchOfOne{found.unit, c, d}
	}
}
