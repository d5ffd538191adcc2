package subscription

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/wiring"
)

// Handover delivers a broker's messages to their handler, singly or in batches that the handler accepts.
type Handover[M any] struct {
	Output *Output
	Log    *Log
	// Batch is the subscriber's configured batch size.
	Batch int
	// NackDelay is the redelivery delay unless the consumer requests another.
	NackDelay time.Duration
	// Brake is nil unless the broker goes on past a nack, and no lanes obey a brake. While it is on, a message waits for its turn.
	Brake *feedback.Brake
	// Returns has a retry without a turn nacked instead, so that new messages get by. It is not for a broker that drops a message after
	// too many deliveries. There, retries and new messages share their turns.
	Returns bool
	// Message builds a new message in ctx for each delivery. It returns nil if one can't be decoded.
	Message func(ctx context.Context, one M) *message.Message
	// Settle is called with each outcome, in order; away is the redelivery delay after a nack. It reports
	// whether to continue with the remaining messages. The message's context ends after it returns.
	Settle func(one M, became Outcome, away time.Duration) (goOn bool)
}

// Room is how many messages are worth collecting for the next [Handover.Deliver], at least 1.
func (h *Handover[M]) Room() int { return h.Output.roomFor(h.Batch) }

// singlyFor is how long batching is suspended after a batch did not reach its consumer.
const singlyFor = time.Minute

// ahead is how many messages to collect in advance without batching. The first of them costs a round trip more.
const ahead = 64

// Ahead is like Room, for subscribers that can abandon waiting messages at any time. Knowing the next
// message saves the consumer a round trip to the database.
func (h *Handover[M]) Ahead() int {
	if !h.Output.takesSingly(h.Batch) { // batches don't use WithNext, and a partial batch would be left over
		return h.Room()
	}
	return ahead
}

// Deliver delivers all in order, and blocks until each has an outcome or Settle returns false.
func (h *Handover[M]) Deliver(ctx, stopping, patience context.Context, all []M) {
	most, alone := len(all), -1 // alone is the index of the message to deliver by itself
	var next *letter            // all[0], if it was built in advance
	defer func() { next.giveBack() }()
	if h.Batch > 1 {
		ctx = wiring.With(ctx, &h.Output.wiring)
	}
	for goOn := true; goOn && len(all) > 0; {
		if h.Output.gate.IsClosed() {
			next.giveBack()
			next = nil
			h.Output.gate.AwaitOpen(stopping)
		}
		some := all[:min(most, h.Room(), len(all))]
		if alone >= 0 {
			some = some[:min(max(alone, 1), len(some))]
		}
		if len(some) == 1 || next != nil || stopping.Err() != nil || h.Brake != nil && h.Brake.On() {
			goOn, next = h.one(ctx, stopping, patience, next, all)
			all, alone, most = all[1:], alone-1, max(most, 2)
			continue
		}
		var done, suspect int
		done, suspect, goOn = h.several(ctx, stopping, patience, some)
		if most = 2 * len(some); done < len(some) {
			most = max(len(some)/2, 1)
		}
		if alone -= done; suspect >= 0 {
			alone = suspect - done
		}
		all = all[done:]
	}
}

// letter is a message and the function that cancels its context.
type letter struct {
	msg      *message.Message
	feedback consumer.Feedback
	end      context.CancelFunc
}

func (h *Handover[M]) write(ctx context.Context, one M) *letter {
	ctx, end := context.WithCancel(ctx)
	made := &letter{msg: h.Message(ctx, one), end: end}
	if made.msg != nil {
		made.feedback = consumer.FeedbackFor(made.msg)
	}
	return made
}

// giveBack releases a letter's context, and any transaction opened for it in advance.
func (l *letter) giveBack() {
	if l != nil {
		if l.msg != nil {
			l.feedback.GiveBack()
		}
		l.end()
	}
}

// one delivers all[0] alone; first is its letter, if already built. Its context ends after Settle. It
// returns the next letter if that was built meanwhile.
func (h *Handover[M]) one(ctx, stopping, patience context.Context, first *letter, all []M) (goOn bool, next *letter) {
	if stopping.Err() != nil {
		first.giveBack()
		return h.Settle(all[0], Unseen, 0), nil
	}
	if first == nil {
		first = h.write(ctx, all[0])
	}
	defer first.giveBack() // it may not have reached its handler
	if first.msg == nil {
		return h.Settle(all[0], Nacked, h.NackDelay), nil
	}
	note, id := flow.NoteOf(first.msg), first.msg.UUID
	if note.Marker {
		note.Tell(feedback.Neutral)
		return h.Settle(all[0], Acked, 0), nil
	}
	probe := h.probeOf(note, id)
	if instead, away := h.awaitTurn(stopping, note, probe); away > 0 {
		note.Tell(feedback.Neutral)
		return h.Settle(all[0], instead, away), nil
	}
	h.Output.gate.AwaitOpen(stopping) // its turn may have taken long
	var mu sync.Mutex                 // guards next and over: a handler may outlive its subscription
	over := false
	if len(all) > 1 && h.Output.takesSingly(h.Batch) { // otherwise the next one is batched
		consumer.WithNext(first.msg, func() *message.Message {
			mu.Lock()
			defer mu.Unlock()
			if over || next != nil || stopping.Err() != nil {
				return nil
			}
			next = h.write(ctx, all[1])
			return next.msg
		})
	}
	became, away := h.Output.deliver(stopping, patience, h.Log, first.msg, h.NackDelay)
	if h.Brake != nil && became == Acked && note.Outcome() == feedback.Neutral {
		h.Brake.Wasted(probe)
	} else if h.Returns && became == Nacked && note.Outcome() == feedback.Failed {
		h.Brake.NoteTried(id)
	}
	if h.noteRoom(first.feedback, became) == 0 && h.Batch > 1 && became == Acked && !h.Output.wiring.Explained.Load() {
		h.Output.alone.Do(func() {
			h.Log.Info("Batch has no effect: the handler takes one message at a time; batches need consumer.New, without observe mode or processors of cqrs", nil)
		})
	}
	mu.Lock()
	defer mu.Unlock()
	over = true
	if became != Acked {
		next.giveBack()
		next = nil
	}
	return h.Settle(all[0], became.settled(), away), next
}

// probeOf does not take a message that was only returned for a retry: it may be the one that succeeds.
func (h *Handover[M]) probeOf(note *flow.Note, id string) feedback.Probe {
	if h.Returns && note.Again && h.Brake.HasTried(id) {
		return feedback.Retry
	}
	return feedback.New
}

// awaitTurn gives a delivery the brake, and obeys that. If the message may start, away is 0.
func (h *Handover[M]) awaitTurn(stopping context.Context, note *flow.Note, probe feedback.Probe) (instead Outcome, away time.Duration) {
	if h.Brake == nil {
		return Unseen, 0
	}
	for note.Brake = h.Brake; !note.Last; {
		switch wait := h.Brake.Ask(probe, h.NackDelay); {
		case wait > 0 && probe == feedback.Retry:
			return Nacked, 10 * h.NackDelay
		case wait == 0, !deadline.Sleep(stopping, wait):
			return Unseen, wait
		}
	}
	return Unseen, 0
}

// noteRoom records and returns how many messages the handler takes next, once it has answered.
func (h *Handover[M]) noteRoom(said consumer.Feedback, became Outcome) (room int) {
	if h.Batch > 1 && (became == Acked || became == Nacked) {
		room = said.Room()
		h.Output.room.Store(int32(room))
	}
	return room
}

// several delivers a batch. It returns how many leading messages have an outcome, and the index of the one
// to deliver alone, or -1.
func (h *Handover[M]) several(ctx, stopping, patience context.Context, some []M) (done, alone int, goOn bool) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	messages := make([]*message.Message, 0, len(some))
	for _, one := range some {
		msg := h.Message(ctx, one)
		if msg == nil {
			break
		}
		if consumer.FeedbackFor(msg); flow.NoteOf(msg).Marker {
			break
		}
		messages = append(messages, msg)
	}
	if len(messages) == 0 { // the first one can't be read, or is a marker
		return 0, 0, true
	}
	batch := consumer.NewBatch(ctx, stopping.Done(), messages)
	notes := make([]*flow.Note, len(messages))
	for i, msg := range messages {
		notes[i] = flow.NoteOf(msg)
		notes[i].Brake = cmp.Or(notes[i].Brake, h.Brake)
	}
	said := consumer.FeedbackFor(batch)
	became, away := h.Output.deliver(stopping, patience, h.Log, batch, h.NackDelay, notes...)
	over := became == Acked || became == Nacked // else its handler may be running
	room, suspect := h.noteRoom(said, became), said.ComesAlone()
	for over && done < len(messages) && messages[done] != suspect && bell.Closed(messages[done].Acked()) {
		if done++; !h.Settle(some[done-1], Acked, 0) {
			return done, -1, false
		}
	}
	if over && done == 0 && room == 0 {
		h.Output.singly.Store(time.Now().Add(singlyFor).UnixNano())
		h.Log.Fault("batch", "Batch has not reached its consumer; its messages come one by one", errNotApart, nil)
		return 0, 0, true
	}
	if became != Acked { // all that are left share its fate
		for ; done < len(messages); done++ {
			if !h.Settle(some[done], became.settled(), away) {
				return done, -1, false
			}
		}
		return done, -1, true
	}
	alone = -1
	if suspect != nil {
		alone = slices.Index(messages, suspect)
	}
	if done == len(messages) && done < len(some) { // the next one can't be read
		alone = done
	}
	return done, alone, true
}

// errNotApart says why a batch has no effect.
var errNotApart = errors.New("what is between the subscriber and the consumer has to pass on a message without payload and metadata, which stands for several")
