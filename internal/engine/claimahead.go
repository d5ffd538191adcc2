package engine

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
)

// A round trip to the database costs several times more than its statements. If a subscriber knows the next
// message, its claim is sent with the previous COMMIT, and its handler starts with an open transaction: two
// round trips per message instead of three.

// begun is a transaction that waits for its message.
type begun struct {
	by    *Transactional
	claim store.Claim
	unit  store.Unit
	late  *time.Timer // gives it back
}

// end rolls the transaction back. That wastes a round trip, so none is opened in advance for a while. If a middleware
// delays or drops messages, as a throttle does, each message opens its own.
func (b *begun) end() {
	b.late.Stop()
	rest := &b.by.claimAhead
	rest.begin(longestWait, longestRest, rest.endedWithin(longestRest)) // so a moment in which the process stood still costs little
	_ = b.unit.Rollback(context.Background())                           // else it ends with its connection
}

const (
	// longestWait is how long a transaction waits for its message.
	longestWait = 50 * time.Millisecond
	longestRest = 10 * time.Second
	// quickHandler is the longest handler run for which saving a round trip matters. Slower handlers would keep the
	// connection from other workers, as when a pooler has fewer connections than there are workers.
	quickHandler = 20 * time.Millisecond
)

// commitAndClaimAhead commits a delivery's unit of work, and begins that of the next one if it is known.
func (c *Transactional) commitAndClaimAhead(ctx context.Context, d *delivery, unit store.Unit) error {
	can, is := unit.(store.Onward)
	if !is || d.from == nil || !d.from.KilledAt.IsZero() || c.identity.Shadow || d.spent[running] > quickHandler || c.claimAhead.lasts() {
		return unit.Commit(ctx)
	}
	message := d.message.Next()
	if message == nil {
		return unit.Commit(ctx)
	}
	next := &delivery{claim: c.blankClaim(), message: message, origin: message.Arrival, deferral: d.deferral}
	next.accompanied, next.suspect = true, next.origin.MayHaveKilled()
	if withoutPanic(func() error { return c.admit(ctx, next) }) != nil { // reported when the message is delivered
		return unit.Commit(ctx)
	}
	opened, err := can.CommitAndBegin(ctx, next.claim)
	if opened != nil {
		next.origin.keep(&begun{by: c, claim: next.claim, unit: opened})
	}
	return err
}

// GiveBack rolls back the transaction that was opened in advance for a message, if there is one.
func (a *Arrival) GiveBack() {
	if waiting := a.begun.Swap(nil); waiting != nil {
		waiting.end()
	}
}

// keep lets a transaction wait for its message.
func (a *Arrival) keep(waiting *begun) {
	since := time.Now()
	waiting.late = time.AfterFunc(longestWait, a.GiveBack)
	a.begun.Store(waiting)
	if time.Since(since) >= longestWait { // the timer may have found nothing
		a.GiveBack()
	}
}

// claimedAhead returns the transaction opened in advance for a delivery, or nil.
func (c *Transactional) claimedAhead(all []*delivery) store.Batch {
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
		found.late.Stop()
		return batchOfOne{found.unit, c, d}
	}
}
