package outbox

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/metered"
)

const (
	// renewInCall is how soon the relay of a call takes the buckets that those of other calls have left.
	renewInCall = 200 * time.Millisecond
	// retryInCall is how long a scheduled call gives its workers for parked messages.
	retryInCall = time.Second
)

// runAfter is RunAround for the call of a function. The relay holds no bucket while handlers run, which is when a call is
// most likely to be killed.
func (r *Relay) runAfter(ctx context.Context, call metered.Work, work func(context.Context) error) error {
	rung, deafen := r.store.Appended()
	defer deafen()
	failed := work(ctx)
	by := &curfew{inCall: true}
	by.set(ctx)
	ctx = context.WithoutCancel(ctx) // the curfew ends the relay, and leaves it time to give its buckets back
	switch {
	case r.metered != nil:
		return cmp.Or(failed, r.visit(ctx, by, call == metered.Scheduled))
	case call == metered.Scheduled:
		r.tidyInCall(ctx, by)
	case len(rung) > 0:
		return cmp.Or(failed, r.runUntilDrained(ctx, by, 0))
	}
	asking, cancel := context.WithTimeout(ctx, by.limit(waiting, r.config.ShutdownGrace))
	defer cancel()
	switch state, err := r.roles.Operator.State(asking); {
	case call == metered.Scheduled && state.Parked > 0:
		return cmp.Or(failed, r.runUntilDrained(ctx, by, retryInCall))
	case state.Oldest() > 0, err != nil: // the relay logs an outage
		return cmp.Or(failed, r.runUntilDrained(ctx, by, 0))
	}
	return failed
}

func (r *Relay) runUntilDrained(ctx context.Context, by *curfew, least time.Duration) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var relay errgroup.Group
	relay.Go(func() error {
		defer stop()
		return r.run(ctx, by)
	})
	deadline.Sleep(ctx, by.limit(waiting, 2*least)/2)
	r.drain(ctx, by)
	stop()
	return relay.Wait()
}

// tidyInCall does in half of its time what a session does by timers, for which that of a call is too short.
func (r *Relay) tidyInCall(ctx context.Context, by *curfew) {
	ctx, cancel := context.WithTimeout(ctx, by.limit(waiting, 2*tidyTimeout)/2)
	defer cancel()
	s := &session{Relay: r, broker: newBroker(), store: bounded{Outbox: r.store, holdups: r.holdups, limit: r.config.LeaseFor}}
	held, unread := r.holdsDelayed(ctx) // the session that follows reports an error
	for more := !held && unread == nil; more; {
		moved, err := r.store.MoveDue(ctx, r.config.PageMessages)
		if more = err == nil && moved > 0; err != nil && ctx.Err() == nil {
			r.tell(ctx, Event{Kind: EventFailed, Bucket: -1, Err: err})
			r.logFailed(ctx, &s.voice.database, err)
		}
	}
	r.checkStore(ctx)
	if s.tidyOnce(ctx); r.roles.Expiring != nil && r.config.KeepPublished >= 0 {
		s.expireOnce(ctx)
	}
}
