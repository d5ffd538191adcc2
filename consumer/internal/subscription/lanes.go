package subscription

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// Lanes delivers the messages of many ordering keys at once, and those of one key in order. Each key has a lane, which
// takes a worker only while it runs: a nacked message waits on a timer, with the later ones of its key. Messages come
// from one [Source] or several. Set the fields, and then call [Lanes.Open].
//
// Invariant: every reader of a source starts at its floor, the oldest unfinished message, and starts a key's next
// message only after the previous one was acked. An ack means that the claim is committed, by whomever. So order holds
// while an old and a new owner both run, without fencing.
type Lanes[M any] struct {
	Output *Output
	Log    *Log
	// Concurrency is how many messages or batches may be in flight, over all sources. Batch is the largest batch.
	Concurrency, Batch int
	// Window is how many unfinished messages a source may have.
	Window int
	// NackDelay is the delay before a retry unless the consumer requests another. It also paces the brake.
	NackDelay time.Duration
	// Message builds a new message in ctx for each delivery; nacks counts those before. It returns nil if one can't be
	// decoded, which counts as a nack.
	Message func(ctx context.Context, one M, nacks int) *message.Message
	// Detach returns a copy that shares no memory with other messages. It is called for those that have to wait, so
	// that each does not keep a whole fetch alive. Optional.
	Detach func(one M) M

	mu      sync.Mutex // guards the rest, and all sources
	brake   *feedback.Brake
	sources []*Source[M]
	turn    int // the source that was served last
	workers workers[M]
	count   uint64 // of all messages so far
	quick   bool   // the latest deliveries were short
	alarm   *time.Timer
}

const (
	// quickDelivery is the longest delivery behind which a worker keeps messages of other keys waiting.
	quickDelivery = 20 * time.Millisecond
	// quickAhead is how many it then takes at once. Knowing the next message saves the consumer a round trip.
	quickAhead = 16
)

// job is what a worker delivers: the first messages of some lanes of one source.
type job[M any] struct {
	of    *Source[M]
	lanes []*lane[M]
	items []*item[M]
	state feedback.Lanes
	probe feedback.Probe // its kind, which matters while the brake is on

	since time.Time // when the last delivery ended, or the first began
	slow  bool

	worker // guarded by the mutex of lanes
}

// dispatch gives work to idle workers, from the sources in turn, and then lets waiting jobs call. In the other order,
// those would take all workers, and nothing would be claimed behind them. Its caller holds the mutex.
func (l *Lanes[M]) dispatch() {
	defer l.admit()
	for idle := 0; l.idle() > 0 && idle < len(l.sources); {
		l.turn = (l.turn + 1) % len(l.sources)
		next := l.jobOf(l.sources[l.turn])
		if next == nil {
			idle++
			continue
		}
		next.state = l.state()
		idle = 0
		l.workers.in[unknown]++
		next.of.running.Go(func() { l.work(next) })
	}
}

// jobOf returns the next job of a source, or nil.
func (l *Lanes[M]) jobOf(s *Source[M]) *job[M] {
	switch {
	case s.stopping.Err() != nil:
		return nil
	case len(s.due) > 0 && l.mayStart(feedback.Retry):
		return s.takeRetry()
	case len(s.ready) == 0 || !l.mayStart(feedback.New):
		return nil
	case l.brake.On():
		return s.takeProbe()
	}
	most := 1
	if !l.Output.takesSingly(l.Batch) {
		most = l.Output.roomFor(l.Batch)
	} else if l.quick {
		most = quickAhead
	}
	ready := 0
	for _, one := range l.sources {
		ready += len(one.ready)
	}
	return s.take((ready-1)/max(l.idle(), 1)+1, most) // leave lanes for the other idle workers
}

// mayStart asks the brake, and sets the alarm if that refuses.
func (l *Lanes[M]) mayStart(probe feedback.Probe) bool {
	wait := l.brake.Ask(probe, l.NackDelay)
	if wait > 0 && l.alarm == nil {
		l.alarm = l.after(wait, func() { l.alarm = nil })
	}
	return wait == 0
}

// after calls do with the mutex held, and then dispatches.
func (l *Lanes[M]) after(wait time.Duration, do func()) *time.Timer {
	return time.AfterFunc(wait, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		do()
		l.dispatch()
	})
}

// state is what consumers report. A waiting message is not delivered, so without its timestamp the consumer would
// seem up to date, and the claims that a reread needs would be swept.
func (l *Lanes[M]) state() (now feedback.Lanes) {
	for _, s := range l.sources {
		now.Waiting += s.waiting
		now.Filled = max(now.Filled, min(float64(l.Window-s.room())/float64(l.Window), 1))
		if s.first == nil || s.first.Stamp.Unix() <= 0 {
			continue
		}
		if now.Floor.IsZero() || s.first.Stamp.Before(now.Floor) {
			now.Floor = s.first.Stamp
		}
	}
	return now
}

// work delivers a job up to its first nack, and gives its lanes back.
func (l *Lanes[M]) work(j *job[M]) {
	handover := Handover[*item[M]]{
		Output: l.Output, Log: l.Log, Batch: l.Batch, NackDelay: l.NackDelay, Message: j.message, Settle: j.settle,
	}
	j.since = time.Now()
	handover.Deliver(j.of.ctx, j.of.stopping, j.of.patience, j.items)

	l.mu.Lock()
	defer l.mu.Unlock()
	j.become(ended)
	l.quick = !j.slow
	for _, one := range j.lanes {
		j.of.giveBack(one)
	}
	j.of.askForMore()
	l.dispatch()
}

func (j *job[M]) message(ctx context.Context, it *item[M]) *message.Message {
	l := j.of.lanes
	msg := l.Message(ctx, it.One, it.nacks)
	if it.note != nil { // it was built ahead, and its job ended before its turn
		it.decoded = it.note.Decoded.Swap(nil)
	}
	if it.note = nil; msg != nil {
		consumer.FeedbackFor(msg)
		it.note = flow.NoteOf(msg)
		it.note.Key, it.note.Place, it.note.Lanes, it.note.Brake = it.Key, it.Place, &j.state, l.brake
		it.note.Worker, it.note.Deadly = j, it.deadly
		it.note.Decoded.Store(it.decoded)
		it.decoded = nil
	}
	return msg
}

// settle takes the outcome of a message, and reports whether the job goes on.
func (j *job[M]) settle(it *item[M], became Outcome, away time.Duration) bool {
	if became != Acked && became != Nacked {
		it.lane.over = true
		return false
	}
	s, l, now := j.of, j.of.lanes, time.Now()
	j.slow, j.since = j.slow || now.Sub(j.since) > quickDelivery, now
	guarded := j.tellBrake(it, became)
	if became == Nacked {
		it.nacks++
		it.lane.nacked, it.lane.away = true, away
		return false
	}
	if s.hooks.Acked != nil {
		s.hooks.Acked(it.One)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.guarded = s.guarded || guarded
	s.finish(it)
	// A deferred failure is acked too, so only the brake ends a job of failing messages. Idle workers get the rest of a slow one.
	return !l.Output.takesSingly(l.Batch) || !l.brake.On() && (!j.slow || l.idle() <= 0)
}

// errAllFail is the cause in the log line of a brake.
var errAllFail = errors.New("every recent message was nacked")

// tellBrake does for a handler without a consumer what that would have done. It reports whether there is one.
func (j *job[M]) tellBrake(it *item[M], became Outcome) (guarded bool) {
	l, told := j.of.lanes, feedback.Untold
	if it.note != nil {
		told, it.note = it.note.Outcome(), nil
	}
	if told == feedback.Neutral && became == Acked && l.brake.On() {
		l.brake.Wasted(j.probe)
	}
	if told != feedback.Untold {
		return true
	}
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], it.number)
	if became == Acked {
		if line := l.brake.Note(id, feedback.Worked); line != "" {
			l.Log.Info(line, nil)
		}
	} else if line := l.brake.Note(id, feedback.Failed); line != "" {
		l.Log.Error(line, errAllFail, nil)
	}
	return false
}
