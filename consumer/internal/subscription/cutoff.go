package subscription

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// A process that can't use its store would keep its partitions, its pin or its queue from those that can. So its subscription stops,
// and opens again when the store answers. If all processes have the fault, each stops once. It also stops while its consumer
// is checked for a new server.

const (
	// cutOffAfter is how long the store must fail. With the time to notice that, the work moves after about 15 s.
	cutOffAfter = 10 * time.Second
	// wellFor is the pause after the store has answered, so that slow handlers cause few questions.
	wellFor = 4 * time.Second
)

// unlessCutOff returns a Run that continues first in that way. Outside a service it is first, since a subscription may then feed
// consumers of several stores.
func (o *Output) unlessCutOff(first Run, open Open) Run {
	if o.told.CanUseStore == nil {
		return first
	}
	return func(ctx, stopping, patience context.Context) {
		for run := first; o.runUntilCutOff(ctx, stopping, patience, run, open); run = nil {
			for stopping.Err() == nil && !o.told.CanUseStore(stopping) {
				deadline.Sleep(stopping, lookEvery)
			}
		}
	}
}

// runUntilCutOff opens the subscription if run is nil. It reports false if the subscription has ended for another reason. It does not
// wait for handlers, which may hang on a dead connection: their claims keep the next owner from doubling their work.
func (o *Output) runUntilCutOff(ctx, stopping, patience context.Context, run Run, open Open) bool {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	patience, giveUp := context.WithCancelCause(patience)
	defer giveUp(nil)
	reading, stop := context.WithCancel(stopping)
	defer stop()
	cutOff := func() { cancel(feedback.ErrCutOff); stop() }
	leave := o.told.Admission.Enter(stopping, cutOff)
	if leave == nil {
		return false
	}
	defer leave()
	if run == nil {
		if run = o.reopen(reading, open); run == nil {
			return stopping.Err() == nil
		}
	}
	var watching sync.WaitGroup
	watching.Go(func() {
		for o.gate != nil && reading.Err() == nil { // a paused consumer has no deliveries, and could not learn that it is resumed
			o.gate.AwaitClosed(reading, 0)
			o.doubt()
			deadline.Sleep(reading, wellFor)
		}
	})
	watching.Go(func() {
		if o.awaitCutOff(reading) {
			o.told.Logger.WarnContext(ctx, "this process can't use the store, so it leaves its messages to other processes", "consumer", o.told.Consumer)
			cutOff()
		}
		if errors.Is(context.Cause(ctx), feedback.ErrCutOff) {
			deadline.Sleep(patience, lookEvery) // for the last acks
			giveUp(feedback.ErrCutOff)
		}
	})
	run(ctx, reading, patience)
	stop()
	giveUp(nil)
	watching.Wait()
	return errors.Is(context.Cause(ctx), feedback.ErrCutOff)
}

// reopen returns nil if the subscription can't be opened now.
func (o *Output) reopen(ctx context.Context, open Open) Run {
	if ctx.Err() != nil {
		return nil
	}
	run, err := open(ctx, o)
	if err == nil {
		o.told.Logger.InfoContext(ctx, "store can be used again, so this process reads again", "consumer", o.told.Consumer)
		return run
	}
	if deadline.Sleep(ctx, lookEvery) {
		o.faults.Log(ctx, o.told.Logger, slog.LevelError, "", "can't read again after an outage of the store; trying again", "consumer", o.told.Consumer, "error", err)
	}
	return nil
}

// awaitCutOff asks the store only in a pause, and after a delivery was slow or nacked. It reports false if ctx has ended.
func (o *Output) awaitCutOff(ctx context.Context) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-o.doubted:
		}
		for began := time.Now(); !o.told.CanUseStore(ctx) && ctx.Err() == nil; deadline.Sleep(ctx, lookEvery) {
			switch stays := o.stays.Load(); {
			case time.Since(began) < cutOffAfter:
			case stays == nil || !(*stays)():
				return true
			default:
				o.faults.Log(ctx, o.told.Logger, slog.LevelWarn, "stays", "this process can't use the store, but keeps its messages, since the broker may drop one that is returned again",
					"consumer", o.told.Consumer)
			}
		}
		deadline.Sleep(ctx, wellFor)
	}
}

// doubt has the store asked.
func (o *Output) doubt() {
	select {
	case o.doubted <- struct{}{}:
	default:
	}
}

// StayWhile keeps the subscription open without its store for as long as stays reports true, as for a message that [IsScarce].
func (o *Output) StayWhile(stays func() bool) { o.stays.Store(&stays) }

// IsScarce reports whether a message has used up half of the returns after which its broker drops it. A limit below 1 means none.
func IsScarce(returns, limit int) bool { return limit > 0 && 2*returns >= limit }

// Keeps reports whether a nacked message must be retried by this process, since a return would count against its broker's limit,
// although the message is not at fault. note may be nil.
func (o *Output) Keeps(note *flow.Note, scarce bool) bool {
	return note != nil && note.Outcome() == feedback.Neutral && (scarce || o.told.CanUseStore != nil && note.NoStore.Load())
}
