package consumer

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/wiring"
	"github.com/oncebox/oncebox/store"
)

// Messages share a transaction only where that is known to change no row, event or dead letter, or where the program
// has promised it. Two things must be known: that nothing between subscriber and consumer needs to see each message,
// and that no handler leaves anything in the transaction for the next.

// sharing decides how many messages of a consumer share a transaction.
type sharing struct {
	size      atOnce
	resting   atomic.Int64 // there are no batches until then, in Unix nanoseconds
	said      sync.Map     // the advice that was logged
	inspected atomic.Bool  // see warnOfHiddenLeftovers
}

// batchRest is how long a consumer makes no batches after it has found that none can succeed.
const batchRest = time.Minute

// What a program can change to get batches.
const (
	adviseOuter = "put that code inside the consumer, as in AddMiddleware(billing.Middleware, yours); " +
		"if it passes on every message unchanged, whatever its content, set Config.OuterCodePassesThrough"
	adviseState = "if no message can affect the next one that way, set Config.HandlerLeavesNoState"
	adviseTwo   = "give each consumer a handler and a subscription of its own"
	adviseEnds  = "set Batch to 1, unless only few messages do that"
)

// explain logs why messages come one by one, once for each advice.
func (c *Consumer) explain(ctx context.Context, why, advice string) {
	if _, said := c.sharing.said.LoadOrStore(advice, true); !said {
		c.config.Logger.WarnContext(ctx, "messages are handled one by one, since a batch could change their effects",
			"consumer", c.config.Name, "why", why, "next", advice)
	}
}

// ownFrames are those between the router and the call of wiring.AfterRouter: between, receive, and the function that
// wrap or HandleAll returns.
const ownFrames = 3

// between names the code between subscriber and consumer that may need to see each message, or returns "". Only receive
// may call it.
func (c *Consumer) between(ctx context.Context, from *arrival) string {
	switch of := wiring.Of(ctx); {
	case c.config.OuterCodePassesThrough, from.batch != nil:
		return ""
	case of == nil:
		return "a subscriber that is not oncebox's"
	case of.Between != "":
		return of.Between
	}
	return wiring.AfterRouter(ownFrames)
}

// offer tells the subscriber how many messages the consumer takes next.
func (c *Consumer) offer(ctx context.Context, from *arrival, between string) {
	room := c.room()
	if room == 0 || between == "" && !from.shared.Load() {
		from.room.Store(int32(room))
		return
	}
	from.room.Store(0)
	refuse := func() {
		if of := wiring.Of(ctx); of != nil {
			of.Explained.Store(true)
		}
		if from.shared.Load() {
			c.explain(ctx, "its messages also reach another consumer", adviseTwo)
		} else {
			c.explain(ctx, between+" stands before the consumer, and would not see the messages of a batch", adviseOuter)
		}
	}
	from.refuse.Store(&refuse)
}

// errBatchShared reports a batch that has reached a leased consumer, or a second one.
var errBatchShared = errors.New("a message that stands for several has reached a leased consumer or a second one; they are redelivered one by one")

// reaches records that a message has reached c. If it stands for a batch that c must not take, all its messages are
// redelivered, even those that another consumer has acked.
func (c *core) reaches(msg *message.Message, from *arrival, takesBatches bool) error {
	switch {
	case from == nil && copiesBatch(msg):
		return errBatchCopied
	case from == nil:
		return nil
	case !takesBatches, !from.consumer.CompareAndSwap(nil, c) && from.consumer.Load() != c:
		from.shared.Store(true)
		from.room.Store(0)
	}
	if from.batch == nil || !from.shared.Load() {
		return nil
	}
	from.alone.Store(from.batch[0])
	return errBatchShared
}

// room returns the size limit of the next batch, or 0 if batches are unsupported.
func (c *Consumer) room() int {
	switch {
	case c.roles.batches == nil:
		return 0
	case time.Now().UnixNano() < c.sharing.resting.Load():
		return 1
	}
	return c.sharing.size.limit(c.roles.batches.MaxBatch())
}

// rest suspends batches.
func (s *sharing) rest() { s.resting.Store(time.Now().Add(batchRest).UnixNano()) }

// mayShare reports whether a further message may use the transaction, after what its handlers have done so far.
func (c *Consumer) mayShare(ctx context.Context, tx store.Batch) (bool, error) {
	if c.config.HandlerLeavesNoState {
		return true, nil
	}
	watched, can := tx.(store.Leftovers)
	if !can {
		c.warnOfHiddenLeftovers(ctx, tx)
		return true, nil
	}
	left, err := watched.Leftover(ctx)
	if left != "" {
		c.explain(ctx, left, adviseState)
	}
	return left == "" && err == nil, err
}

// errNoBatches fails a batch for which the consumer has offered no room.
var errNoBatches = errors.New("consumer takes no batches")

// errNotShared rolls back a call of a batch handler whose messages may have affected each other.
var errNotShared = errors.New("messages may have affected each other")

// atOnce is the adaptive batch size. It halves after a failure and grows by an eighth after each full
// batch, so that batches stay small while they keep failing.
type atOnce struct{ eighths atomic.Int32 } // 0: any number

func (a *atOnce) limit(room int) int {
	if most := int(a.eighths.Load() / 8); most > 0 {
		return min(most, room)
	}
	return room
}

func (a *atOnce) failed(size int) { a.eighths.Store(int32(8 * max(size/2, 1))) }

func (a *atOnce) worked(size int) {
	most := a.eighths.Load()
	switch {
	case most == 0 || int32(size) < most/8:
	case most > 1<<16:
		a.eighths.Store(0)
	default:
		a.eighths.CompareAndSwap(most, most+most/8)
	}
}
