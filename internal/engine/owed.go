package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// An outage can leave this process with a lease under which nothing has happened. Only it knows that: once the lease has run
// out, others find an unknown outcome. So it releases the lease when the store is back.

const (
	// maxOwed bounds the list. The first entries matter, since their claims were in flight when the outage began.
	maxOwed = 1024
	// owedPause is the time between two tries, and owedFor how long they go on.
	owedPause = time.Second
	owedFor   = time.Hour
)

// owedRelease is a release that the store has not taken.
type owedRelease struct {
	claim  dedup.ClaimID
	holder [16]byte
	ended  store.Release
	since  time.Time
}

// owed is the list of those releases.
type owed struct {
	mu    sync.Mutex
	all   []*owedRelease
	timed bool // a timer will try them
}

// first returns the oldest release of a claim, or of any for the zero claim.
func (o *owed) first(claim dedup.ClaimID) *owedRelease {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, one := range o.all {
		if claim.IsZero() || one.claim == claim {
			return one
		}
	}
	return nil
}

// oweUnanswered ends a delivery that may have taken a lease without learning of it.
func (l *Leased) oweUnanswered(e *leasedDelivery) {
	if e.unanswered && e.tried != dedup.Recover && !e.repeats {
		l.owe(e.claim.ID, e.holder, store.Release{Repeatable: true, Reason: "the store was unavailable before the handler began"})
	}
}

func (l *Leased) owe(claim dedup.ClaimID, holder [16]byte, ended store.Release) {
	o := &l.owed
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.all) < maxOwed {
		o.all = append(o.all, &owedRelease{claim, holder, ended, time.Now()})
	}
	if !o.timed {
		o.timed = true
		time.AfterFunc(owedPause, l.retryOwed)
	}
}

// retryOwed runs on a timer, since the redelivery may go to another process.
func (l *Leased) retryOwed() {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	_ = l.releaseOwed(ctx, dedup.ClaimID{}) // deliveries report the outage
	o := &l.owed
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = slices.DeleteFunc(o.all, func(one *owedRelease) bool { return time.Since(one.since) > owedFor })
	if o.timed = len(o.all) > 0; o.timed {
		time.AfterFunc(owedPause, l.retryOwed)
	}
}

// releaseOwed makes the releases of a claim, or all for the zero claim. It fails only while the store is unavailable.
func (l *Leased) releaseOwed(ctx context.Context, claim dedup.ClaimID) error {
	o := &l.owed
	for next := o.first(claim); next != nil; next = o.first(claim) {
		if err := l.releaseLate(ctx, next); err != nil && (ctx.Err() != nil || l.classOf(err) == dedup.ClassInfrastructure) {
			return err
		}
		o.mu.Lock()
		o.all = slices.DeleteFunc(o.all, func(one *owedRelease) bool { return one == next })
		o.mu.Unlock()
	}
	return nil
}

// releaseLate releases a record if its last holder is the one that owes that. The lock version proves too little: the outage may
// have been a failover that lost the record, whose successor counts from 1 again.
func (l *Leased) releaseLate(ctx context.Context, one *owedRelease) error {
	held, err := l.store.Find(ctx, one.claim, "")
	if err != nil || held == nil || !held.Silent || held.Holder != one.holder {
		return err
	}
	lease := store.RecordLease{ClaimID: one.claim, Consumer: l.claimant(), Holder: one.holder, LockVersion: held.Record.LockVersion, Generation: held.Record.Generation}
	return l.store.ReleaseRecord(ctx, lease, one.ended)
}
