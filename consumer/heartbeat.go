package consumer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// errLeaseSilent means that the lease could not be extended until it ran out.
var errLeaseSilent = fmt.Errorf("lease may be lost: it could not be extended until it ran out: %w", store.ErrUnavailable)

// whileBeating calls work and extends the lease every third of its length. It calls lost if the lease is,
// or may be, lost. Heartbeats stop after ctx is done, so that hung work can't keep the lease forever.
//
// Invariant: no heartbeat is in flight when it returns or panics. None may follow the settlement or release
// of the record.
func (l *Leased) whileBeating(ctx context.Context, o *owned, lost context.CancelCauseFunc, work func()) {
	if l.config.NoHeartbeat {
		over := time.AfterFunc(l.config.Lease-time.Since(o.since), func() { lost(errHandlerTimeout) })
		defer over.Stop()
		work()
		return
	}
	beating, end := context.WithCancel(context.WithoutCancel(ctx))
	var heart sync.WaitGroup
	heart.Go(func() {
		if err := l.beat(beating, ctx.Done(), o); err != nil {
			lost(err)
		}
	})
	defer heart.Wait()
	defer end()
	work()
}

// beat extends the lease until ctx is done or over is closed. It returns an error if the lease is lost.
func (l *Leased) beat(ctx context.Context, over <-chan struct{}, o *owned) error {
	length := l.config.Lease
	for pause := length / 3; hold(ctx, pause) == nil; {
		err := l.extend(ctx, o)
		left := length - time.Since(o.since)
		switch {
		case errors.Is(err, dedup.ErrLeaseLost):
			return dedup.ErrLeaseLost
		case err != nil && left <= 0 && ctx.Err() == nil:
			return errLeaseSilent
		case err != nil:
			pause = min(length/10, left)
		case closed(over):
			return nil
		default:
			pause = length / 3
		}
	}
	return nil
}

// freshen extends a partly used lease before work begins. The claim's response may have been slow, or a
// reconciler may have run under the lease.
func (l *Leased) freshen(ctx context.Context, o *owned) error {
	needed := l.config.Lease * 2 / 3
	if l.config.NoHeartbeat {
		needed = l.config.HandlerTimeout
	}
	if l.config.Lease-time.Since(o.since) >= needed {
		return nil
	}
	return l.extend(context.WithoutCancel(ctx), o)
}

// extend waits no longer than the lease lasts: another may take the record then.
func (l *Leased) extend(ctx context.Context, o *owned) error {
	length, asked := l.config.Lease, time.Now()
	within := length / 3
	if left := length - time.Since(o.since); left > 0 {
		within = min(within, left)
	}
	bounded, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	err := l.store.Extend(bounded, o.lease, length)
	switch {
	case err == nil:
		o.since = asked
	case ctx.Err() == nil && !errors.Is(err, dedup.ErrLeaseLost):
		o.of.fault = FaultHeartbeat // only the heartbeat writes it while it runs
	}
	return err
}
