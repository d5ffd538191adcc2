package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/unavailable"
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
	// Most work ends before the first heartbeat, and needs no goroutine.
	beating, end := context.WithCancel(context.WithoutCancel(ctx))
	var heart sync.WaitGroup
	heart.Add(1)
	first := time.AfterFunc(l.config.Lease/3, func() {
		defer heart.Done()
		if err := l.beat(beating, ctx.Done(), o); err != nil {
			lost(err)
		}
	})
	defer func() {
		end()
		if !first.Stop() {
			heart.Wait()
		}
	}()
	work()
}

// beat extends the lease, at once and then until ctx is done or over is closed. It returns an error if the lease is lost.
func (l *Leased) beat(ctx context.Context, over <-chan struct{}, o *owned) error {
	length := l.config.Lease
	for pause := time.Duration(0); deadline.Sleep(ctx, pause); {
		err := l.extend(ctx, o)
		left := length - time.Since(o.since)
		switch {
		case errors.Is(err, dedup.ErrLeaseLost):
			return dedup.ErrLeaseLost
		case err != nil && left <= 0 && ctx.Err() == nil:
			return errLeaseSilent
		case err != nil:
			pause = min(length/10, left)
		case bell.Closed(over):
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

// lendWorker lets the lanes, if there are any, claim for another key while e is claimed.
func (e *leasedDelivery) lendWorker() {
	if e.origin != nil && e.origin.Worker != nil && !e.message.Nested {
		e.worker = e.origin.Worker
		e.worker.Claim()
	}
}

// mayCall reports whether the lanes have room for another call.
func (e *leasedDelivery) mayCall(ctx context.Context) bool {
	e.crowded = e.worker != nil && !e.worker.Call(ctx)
	return !e.crowded
}

// endCall gives that room to the next.
func (e *leasedDelivery) endCall(succeeded bool) {
	if e.worker != nil {
		e.worker.Called(succeeded)
	}
}

// crowdedError is an [ErrBusy] that names its cause. It is a cancellation too, which the filters of poison queues let pass.
type crowdedError struct{}

func (crowdedError) Error() string   { return "as many calls are under way as Concurrency allows" }
func (crowdedError) Unwrap() []error { return []error{ErrBusy, context.Canceled} }

// releaseCrowded gives up the lease and nacks, because no worker is free to run the handler. o is nil, or the lease of a new
// record. The release is tried for as long as the lease lasts: once that has run out, nothing says that the handler has not begun.
func (l *Leased) releaseCrowded(ctx context.Context, e *leasedDelivery, o *owned) Outcome {
	var released error
	for again := o != nil; again; {
		released = l.release(ctx, o, store.Release{Repeatable: true, Reason: "waited for other calls before the handler began"})
		again = released != nil && !errors.Is(released, dedup.ErrLeaseLost) && time.Since(o.since) < l.config.Lease && deadline.Sleep(ctx, l.config.Lease/30)
	}
	return l.retryLater(ctx, e.delivery, e.event(EventBusy), errors.Join(crowdedError{}, released))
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
	err := l.store.Extend(bounded, o.lease, o.of.withinCall(length))
	switch {
	case err == nil:
		o.since = asked
	case ctx.Err() == nil && !errors.Is(err, dedup.ErrLeaseLost):
		o.of.fault = FaultHeartbeat // only the heartbeat writes it while it runs
	}
	return err
}

// settlement collects what is to be written when a leased handler has succeeded.
type settlement struct {
	of *Core
	// These are the run's, for [Core.MayHaveBegun].
	calls store.ProviderCalls
	lease *store.RecordLease
	fresh bool

	mu      sync.Mutex
	writes  []func(ctx context.Context) error
	closed  bool
	refused error // what Settle has returned on a store without transactions
}

// settlementKey is a context key because the released consumer.Settle has nothing but the handler's context.
type settlementKey struct{}

// openSettlement returns an empty settlement, and a context with which Settle adds to it.
func (c *Core) openSettlement(ctx context.Context) (context.Context, *settlement) {
	writes := &settlement{of: c}
	return context.WithValue(ctx, settlementKey{}, writes), writes
}

// Settle registers write to run in the transaction that records the success of the leased handler that was given ctx.
// consumer.Settle describes it.
func Settle(ctx context.Context, write func(ctx context.Context) error) error {
	s, ok := ctx.Value(settlementKey{}).(*settlement)
	if !ok {
		return ErrNotLeased
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrSettled
	}
	if s.of.noTransactions.Load() {
		s.refused = s.of.refuseWrites(ctx)
		return s.refused
	}
	s.writes = append(s.writes, write)
	return nil
}

// explain adds the refusal of Settle to the error of a handler that has not passed it on. Call it after close.
func (s *settlement) explain(err error) error {
	if s.refused == nil || errors.Is(err, s.refused) {
		return err
	}
	return fmt.Errorf("%w; %w", err, s.refused)
}

// close returns one function for all writes; nil when there are none.
func (s *settlement) close() func(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if len(s.writes) == 0 {
		return nil
	}
	return func(ctx context.Context) error {
		for _, write := range s.writes {
			if err := write(ctx); err != nil {
				if unavailable.Is(err) { // the effect has happened, so the write is worth retrying
					err = &classedError{dedup.ClassInfrastructure, err}
				}
				return err
			}
		}
		return nil
	}
}

// ending is how the intent ended, with the answer as it is to be kept.
func (l *Leased) ending(ctx context.Context, e *leasedDelivery, class dedup.Class, reason string) store.Ending {
	ending := store.Ending{Class: class, Reason: l.storedText(e.delivery, reason), Answer: l.kept(ctx, e.answer, e.claim.ID), AnswerKept: l.config.Answers.For}
	ending.Entity, ending.Version = e.claim.Entity, e.claim.Version
	if class != dedup.ClassIndeterminate && e.finding.verb == ending.Verb() {
		ending.Who, ending.Why = parked.Reconciler, e.finding.why
	}
	return ending
}

// kept returns the form in which answer is stored.
//
// Invariant: an answer that can't be stored never blocks settlement. The effect has happened, and would
// otherwise be reconciled or repeated.
func (l *Leased) kept(ctx context.Context, answer store.Answer, claim dedup.ClaimID) store.Answer {
	kept, err := l.config.Answers.keep(answer, claim)
	if err != nil {
		l.LogFault(ctx, slog.LevelError, "answer is not stored", "claim", claim.String(), "error", err)
		return store.Answer{Code: answer.Code, Omitted: store.OmittedByPolicy}
	}
	return kept
}

// settle makes the record terminal.
func (l *Leased) settle(ctx context.Context, o *owned, ending store.Ending, write func(ctx context.Context) error) error {
	return l.persist(ctx, o, math.MaxInt, func(recording context.Context) error {
		if write != nil && l.config.HandlerTimeout > settleTimeout {
			var done func()
			recording, done = l.prolong(ctx, recording)
			defer done()
		}
		err := l.settleRecord(l.enter(recording, o.of, committing), o.lease, noteVersion(ending), write)
		l.leave(o.of, err)
		return err
	}, func(ctx context.Context) bool {
		held, err := l.store.Find(ctx, o.lease.ClaimID, "")
		return err == nil && held != nil && held.Record.Status.Terminal() && held.Record.LockVersion == o.lease.LockVersion
	})
}

// prolong gives the program's own writes as long as a handler has. They may wait for a lock, and giving up would leave
// a success as an unknown outcome. Once ctx is done, they end with recording.
func (l *Leased) prolong(ctx, recording context.Context) (prolonged context.Context, done func()) {
	prolonged, cancel := context.WithTimeout(context.WithoutCancel(recording), l.config.HandlerTimeout)
	stop := context.AfterFunc(ctx, func() { context.AfterFunc(recording, cancel) })
	return prolonged, func() { stop(); cancel() }
}

// release releases the lease. A repeatable release is retried longer: if the lease just expires, nothing
// records that the handler may run again.
func (l *Leased) release(ctx context.Context, o *owned, ended store.Release) error {
	times := l.config.StoreRetries
	if ended.Repeatable {
		times = math.MaxInt
	}
	err := l.persist(ctx, o, times, func(ctx context.Context) error {
		return l.store.ReleaseRecord(ctx, o.lease, ended)
	}, func(context.Context) bool { return true }) // or another owner has it, which is as good
	if err != nil && ended.Repeatable && o.holder != [16]byte{} && !errors.Is(err, dedup.ErrLeaseLost) {
		l.owe(o.lease.ClaimID, o.holder, ended)
	}
	return err
}

// persist writes a run's result, which only this process knows, even after ctx is done. While the database
// is unavailable it retries, limited by times and settleTimeout. Conflicts with other transactions get as long as a handler
// has, under the lease, and then count like a wait for a lock that times out. done reports whether a write whose
// response was lost has committed.
func (l *Leased) persist(ctx context.Context, o *owned, times int, write func(ctx context.Context) error, done func(ctx context.Context) bool) error {
	fromNow := func() (context.Context, context.CancelFunc) {
		return context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	}
	recording, cancel := fromNow()
	defer func() { cancel() }()
	retries, conflicts := retries{left: times}, conflicts{within: max(l.config.HandlerTimeout, settleTimeout)}
	for again := false; ; again = true {
		err := write(recording)
		switch {
		case again && errors.Is(err, dedup.ErrLeaseLost) && done(recording):
			return nil
		case err == nil, l.classOf(err) != dedup.ClassInfrastructure:
			return err
		case conflicts.haveLasted(err):
			return fmt.Errorf("conflicts have lasted %v: %s", conflicts.within, err.Error()) // wrapped, it would be an outage
		case errors.Is(err, store.ErrConflict) && ctx.Err() == nil:
			_ = l.freshen(ctx, o) // the next write finds a lease that is lost
			cancel()
			recording, cancel = fromNow()
		}
		if !conflicts.again(recording, err) && !retries.again(recording) {
			return err
		}
	}
}
