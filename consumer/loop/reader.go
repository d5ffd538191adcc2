package loop

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

const (
	// mostConcurrent is the highest default of Concurrency.
	mostConcurrent = 16
	// leastWindow bounds the messages whose callers have given up. Other calls hold their messages in any case.
	leastWindow = 10_000
	// leastDoubt covers what was running beside a message that has killed the last process, on many partitions.
	leastDoubt = 256
)

// call is one call of Deliver.
type call struct {
	ctx     context.Context  //nolint:containedctx // the reader's goroutine makes the message of an observer from it
	message *message.Message // each delivery gets a copy
	sent    time.Time
	// done is closed when the message is acked. An observer's gets the handler's result.
	done chan error
	// size is what the call keeps in memory, in bytes.
	size int

	// The mutex of the backlog guards the rest.
	isAcked bool
	// digest is zero until a caller has given up.
	digest digest
}

// reader takes the calls for one consumer.
//
// Invariant: a call that was taken stays in its lane, also if its caller gives up. Otherwise a later one of its key would pass it.
type reader struct {
	// calls has no buffer, and Go serves waiting senders in the order in which they came.
	calls   chan *call
	backlog *backlog
	// life ends with the error for all calls that are left.
	life  context.Context //nolint:containedctx // only its cause is used
	end   context.CancelCauseFunc
	isFed atomic.Bool // it has had a call

	// These are set before the first call is taken.
	opened, observes bool
	began            time.Time
	// ofOld and ofNew count down the first messages that are watched for killing the process; see doubtOf.
	ofOld, ofNew atomic.Int32
}

// deliver returns what the handler of an observer has returned, or else why the message must not be acked.
func (r *reader) deliver(one *call) (own, err error) {
	if err := one.ctx.Err(); err != nil {
		return nil, err
	}
	r.isFed.Store(true)
	if earlier := r.backlog.abandonedCopyOf(one); earlier != nil {
		return r.await(one.ctx, earlier)
	}
	select {
	case r.calls <- one:
		return r.await(one.ctx, one)
	case <-r.life.Done():
		return nil, context.Cause(r.life)
	case <-one.ctx.Done():
		return nil, one.ctx.Err()
	}
}

// await is the rest of deliver, for a call that was taken.
func (r *reader) await(ctx context.Context, taken *call) (own, err error) {
	givenUp := ctx.Done()
	if r.observes { // no claim would keep the redelivery from running, and the handler sees the end of ctx itself
		givenUp = nil
	}
	select {
	case own = <-taken.done:
		return own, nil
	case <-givenUp:
		r.backlog.abandon(taken)
		err = ctx.Err()
	case <-r.life.Done():
		err = errStopped
	}
	select {
	case own = <-taken.done:
		return own, nil
	default:
		return nil, err
	}
}

func (r *reader) open(to broker.Subscription, told feedback.Subscription, output *subscription.Output, log *subscription.Log) subscription.Run {
	if r.opened, r.observes, r.began = true, told.Observes, time.Now(); r.observes {
		return func(ctx, stopping, patience context.Context) { r.observe(ctx, stopping, patience, output) }
	}
	concurrency := cmp.Or(to.Concurrency, min(max(cmp.Or(told.Connections, math.MaxInt)/2, 1), mostConcurrent))
	lanes := &subscription.Lanes[*call]{
		Output: output, Log: log, Message: r.message, NackDelay: defaults.NackDelay,
		Concurrency: concurrency, Batch: cmp.Or(to.Batch, 1), Window: subscription.DefaultWindow(leastWindow, concurrency, to.Batch),
	}
	doubt, oldest := int32(min(subscription.DefaultWindow(leastDoubt, concurrency, to.Batch), math.MaxInt32)), r.began
	r.ofNew.Store(doubt)
	return func(ctx, stopping, patience context.Context) {
		source := lanes.Open(ctx, stopping, patience, subscription.Hooks[*call]{Acked: r.backlog.finish})
		defer source.Close()
		for room := source.Room(); room > 0; room = source.Room() {
			entries := r.take(stopping, room, r.backlog.awaitRoom(stopping))
			for _, one := range entries {
				r.backlog.add(one.One)
				if one.Stamp.Before(oldest) { // NATS and Pub/Sub redeliver after a timeout, behind any number of later messages
					oldest = one.Stamp
					r.ofOld.Store(doubt)
				}
			}
			source.SetKeys(entries, to.OrderingKey, func(one *call) (*message.Message, bool) {
				return one.message.Copy(), r.doubtOf(one).Load() > 0
			})
			source.Put(entries...)
		}
	}
}

// take waits for a call, and returns it with those that are waiting behind it. The last may exceed mostBytes.
func (r *reader) take(stopping context.Context, most, mostBytes int) (all []subscription.Entry[*call]) {
	var one *call
	select {
	case one = <-r.calls:
	case <-stopping.Done():
	}
	for one != nil {
		all = append(all, subscription.Entry[*call]{One: one, Stamp: one.sent})
		if mostBytes -= one.size; len(all) == most || mostBytes <= 0 {
			break
		}
		select {
		case one = <-r.calls:
		default:
			one = nil
		}
	}
	return all
}

// doubtOf stands in for what no client of Kafka says: whether a message was running when the last process died. Those that were sent since
// this process began are counted apart, so that they don't use up the doubt that a late redelivery needs. Their clock may be wrong.
func (r *reader) doubtOf(one *call) *atomic.Int32 {
	if one.sent.Before(r.began) {
		return &r.ofOld
	}
	return &r.ofNew
}

func (r *reader) message(ctx context.Context, one *call, _ int) *message.Message {
	msg := one.message.Copy()
	msg.SetContext(ctx)
	consumer.WithStamp(msg, one.sent, "")
	flow.NoteOf(msg).Doubt = r.doubtOf(one)
	return msg
}

// observe passes each message on at once, and only once.
func (r *reader) observe(ctx, stopping, patience context.Context, output *subscription.Output) {
	var running sync.WaitGroup
	defer running.Wait()
	values := context.WithoutCancel(ctx)
	for stopping.Err() == nil {
		for _, entry := range r.take(stopping, 1, 0) {
			one := entry.One
			if !awaitOpen(one.ctx, stopping, output.Gate()) {
				one.done <- cmp.Or(one.ctx.Err(), errStopped)
				continue
			}
			msg := r.message(callersContext{one.ctx, values}, one, 0)
			consumer.WithNackDelay(msg) // what follows a failure is up to the loop
			note := flow.NoteOf(msg)
			if !output.Send(stopping, msg) {
				return
			}
			running.Go(func() {
				select {
				case <-msg.Acked():
					one.done <- nil
				case <-msg.Nacked():
					one.done <- cmp.Or(note.Failure, errStopped)
				case <-patience.Done():
				}
			})
		}
	}
}

// awaitOpen waits during a pause, and reports false if the caller has given up, or the subscription stops.
func awaitOpen(caller, stopping context.Context, gate *feedback.Gate) bool {
	waiting, cancel := context.WithCancel(caller)
	defer cancel()
	defer context.AfterFunc(stopping, cancel)()
	return gate.AwaitOpen(waiting)
}

// callersContext lasts as long as the context of Deliver, and has the values of the subscription.
type callersContext struct {
	context.Context                 //nolint:containedctx // it is one
	values          context.Context //nolint:containedctx // as above
}

func (c callersContext) Value(key any) any { return c.values.Value(key) }
