package engine

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store"
)

// A batch must not cost more than it saves. If it is in the way of others, it commits early, and the next ones are smaller. If others
// are in its way, it is rolled back, and messages come one by one for a while.

const (
	// firstYield is the shortest time for which they do.
	firstYield = 100 * time.Millisecond
	// paysOff is how many messages must share transactions to make up for batches that give way.
	paysOff = 1000
)

// giveWay ends a batch that has lost against another transaction. That is no message's fault.
func (c *Transactional) giveWay(ctx context.Context, b *batch) {
	c.sharing.size.failed(len(b.all))
	if !c.sharing.resting.lasts() {
		c.sharing.resting.begin(firstYield, batchRest, c.sharing.saved.Swap(0) < paysOff)
	}
	c.LogFault(ctx, slog.LevelInfo, "batch has given way to another transaction: messages come one by one for a while", "messages", len(b.all))
}

// lookForWaiting sets b.holdsUp. After an error, the transaction is rolled back.
func (c *Transactional) lookForWaiting(ctx context.Context, b *batch, tx store.Batch) (err error) {
	if b.yielding == nil {
		return nil
	}
	if b.holdsUp, err = b.yielding.HoldsUp(ctx); err != nil {
		_ = tx.Rollback(ctx)
	}
	return err
}

// rest is a time in which a shortcut is not tried, because it has failed. The zero value is over.
type rest struct {
	until  atomic.Int64 // in Unix nanoseconds
	length atomic.Int64
}

func (r *rest) lasts() bool { return time.Now().UnixNano() < r.until.Load() }

func (r *rest) endedWithin(span time.Duration) bool {
	return time.Now().UnixNano()-r.until.Load() < int64(span)
}

// begin does nothing while it lasts, since all workers may have met the same cause. longer makes it four times as long as the last one.
func (r *rest) begin(shortest, longest time.Duration, longer bool) {
	now, until, length := time.Now().UnixNano(), r.until.Load(), int64(shortest)
	if longer {
		length = min(max(4*r.length.Load(), length), int64(longest))
	}
	if now >= until && r.until.CompareAndSwap(until, now+length) {
		r.length.Store(length)
	}
}
