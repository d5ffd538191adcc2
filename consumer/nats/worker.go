package nats

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// ackTimeout bounds the wait for the server to confirm acks. A lost ack only causes a duplicate delivery.
const ackTimeout = 5 * time.Second

// worker delivers the messages of one pull, reports each outcome to the server, and only then pulls again.
type worker struct {
	*reader
	subscription.Handover[*nats.Msg]
	pull      *pull
	connected uint64    // the connection on which its messages have come
	pending   uint64    // the server's backlog after the last delivered message
	untold    *nats.Msg // the last acked message, if the server has not confirmed the ack
	// notes are those of the open messages, or nil without a MaxDeliver.
	notes map[*nats.Msg]*flow.Note
	// keptFor is the delay of a nacked message that stays first in open, since MaxDeliver would count its return. Otherwise it is 0.
	keptFor time.Duration

	// mu is held while open messages are reported as in progress: a report after a nack would cancel its delay.
	mu     sync.Mutex
	open   []*nats.Msg // without an outcome: first those that the handler has, then those that wait
	handed int         // how many it has
	since  time.Time   // when it got them
}

func (r *reader) newWorker() (*worker, error) {
	from, err := newPull(r.conn, r.config, r.durable.CachedInfo().Config.MaxRequestExpires)
	if err != nil {
		return nil, err
	}
	w := &worker{reader: r, pull: from}
	w.Handover = subscription.Handover[*nats.Msg]{
		Output: r.output, Log: r.log, Batch: r.config.Batch, NackDelay: r.config.NackDelay, Brake: r.output.Brake(),
		Message: w.message, Settle: w.settle,
	}
	w.Returns = w.Brake != nil && r.config.MaxDeliver == Unlimited
	return w, nil
}

// work pulls and delivers messages until stopping is done.
func (w *worker) work(ctx, stopping, patience context.Context) {
	defer func() {
		for _, late := range w.pull.end(patience) {
			w.handBack(late)
		}
		if w.untold != nil && w.conn.IsConnected() && !w.again.Load() {
			w.ack(w.untold, true) // once more, which does no harm
		}
	}()
	heard := time.Now()
	for stopping.Err() == nil {
		if w.pull.standing == 0 && len(w.pull.early) == 0 && !w.output.Gate().AwaitOpen(stopping) {
			return
		}
		w.connected = w.connection()
		all, err := w.pull.next(stopping, w.Room())
		if len(all) > 0 {
			w.deliver(ctx, stopping, patience, all)
		}
		switch {
		case err == nil, stopping.Err() != nil:
			heard = time.Now()
		case w.ended(patience, err):
			if !w.again.Load() {
				w.told.Do(func() { w.log.Error("Subscription ended", err, nil) })
			}
			w.halt()
			return
		default:
			if time.Since(heard) >= 2*heartbeat { // a new leader or a restart takes less
				w.fault(w.connected, "Server does not answer; asking again", err, nil)
			}
			deadline.Sleep(stopping, askAgain)
		}
	}
}

// deliver hands messages over until each has an outcome.
func (w *worker) deliver(ctx, stopping, patience context.Context, all []*nats.Msg) {
	w.mu.Lock()
	w.open, w.handed, w.since = all, 0, time.Now()
	w.mu.Unlock()
	if w.config.MaxDeliver != Unlimited {
		w.notes = make(map[*nats.Msg]*flow.Note, len(all))
	}
	for len(all) > 0 {
		if w.Deliver(ctx, stopping, patience, all); w.keptFor == 0 {
			return
		}
		deadline.Sleep(stopping, w.keptFor)
		w.mu.Lock()
		all, w.keptFor = w.open, 0
		w.mu.Unlock()
	}
}

// isScarce reports whether a message has used up half of MaxDeliver.
func (w *worker) isScarce(msg *nats.Msg) bool {
	at, err := msg.Metadata()
	return err == nil && subscription.IsScarce(int(min(at.NumDelivered, math.MaxInt32)), w.config.MaxDeliver)
}

func (w *worker) hasScarce() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.open, w.isScarce)
}

// message converts msg for the handler, which gets it alone or in a batch with earlier ones. It returns nil if msg
// is unreadable or was handed back.
func (w *worker) message(ctx context.Context, msg *nats.Msg) *message.Message {
	if !w.hand(msg) {
		return nil
	}
	made, at, err := unmarshal(msg)
	if err != nil {
		w.fault(w.connected, "Message can't be read; nacked", err, nil)
		return nil
	}
	w.pending = at.NumPending
	prepare(ctx, made, msg, at)
	if w.notes != nil {
		w.notes[msg] = flow.NoteOf(made)
	}
	return made
}

// hand notes that the handler gets a message. It reports false for one that was handed back.
func (w *worker) hand(msg *nats.Msg) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.open) > 0 && w.open[0] == msg { // a new batch begins
		w.handed, w.since = 0, time.Now()
	}
	if w.handed == len(w.open) {
		return false
	}
	w.handed++
	return true
}

// settle sends a message's outcome to the server. It reports whether more messages are waiting.
func (w *worker) settle(msg *nats.Msg, became subscription.Outcome, away time.Duration) (goOn bool) {
	w.mu.Lock()
	if len(w.open) == 0 { // it was handed back
		w.mu.Unlock()
		return false
	}
	if became == subscription.Nacked && w.notes != nil && w.output.Keeps(w.notes[msg], w.isScarce(msg)) {
		w.keptFor = max(away, askAgain)
		w.mu.Unlock()
		return false
	}
	w.open, w.handed = w.open[1:], max(w.handed-1, 0)
	last, goOn := w.handed == 0, len(w.open) > 0
	w.mu.Unlock()
	if w.again.Load() { // in a recreated stream, its sequence belongs to another message
		return goOn
	}
	switch became {
	case subscription.Acked:
		w.ack(msg, last && w.pending == 0)
	case subscription.Nacked:
		w.nack(msg, away)
	case subscription.Unseen:
		w.handBack(msg)
	case subscription.Abandoned:
		if last { // of those that it has
			w.log.Info("Handler still running when the subscriber stopped; the message comes back", fieldsOf(msg))
		}
	}
	return goOn
}

// Payloads of the ack protocol.
var (
	wordAck    = []byte("+ACK")
	wordNack   = []byte("-NAK")
	wordInWork = []byte("+WPI")
)

// ack acks a message. A confirmation costs a round trip, so it is requested only for the last message of a backlog.
// The server processes acks in order, so that confirms all earlier ones.
func (w *worker) ack(msg *nats.Msg, last bool) {
	if !last {
		w.untold = msg
		w.report("ack", w.conn.Publish(msg.Reply, wordAck), msg)
		return
	}
	w.untold = nil
	_, err := w.conn.Request(msg.Reply, wordAck, ackTimeout)
	w.report("ack", err, msg)
}

func (w *worker) nack(msg *nats.Msg, away time.Duration) {
	word := wordNack
	if away > 0 {
		word = fmt.Appendf(nil, `-NAK {"delay": %d}`, away)
	}
	w.report("nack", w.conn.Publish(msg.Reply, word), msg)
}

// handBack lets another worker have a message at once.
func (w *worker) handBack(msg *nats.Msg) {
	w.report("hand back", w.conn.Publish(msg.Reply, wordNack), msg)
}

func (w *worker) report(action string, err error, msg *nats.Msg) {
	if err != nil {
		w.fault(w.connected, "Can't "+action+"; the message comes back", err, fieldsOf(msg))
	}
}

func fieldsOf(msg *nats.Msg) watermill.LogFields {
	fields := watermill.LogFields{}
	if at, err := msg.Metadata(); err == nil {
		fields["sequence"] = strconv.FormatUint(at.Sequence.Stream, 10)
	}
	return fields
}

// beat reports the handler's messages, and those waiting behind them, as in progress. After HandlerTimeout it stops
// reporting and hands the waiting ones back, so that a hung handler holds no messages.
func (w *worker) beat() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.open) == 0 {
		return
	}
	if w.output.Gate().IsClosed() { // they wait for the end of a pause
		w.since = time.Now()
	}
	early, most := w.pull.meanwhile(), w.config.HandlerTimeout
	if w.handed > 1 {
		most += feedback.LongestBatch
	}
	if time.Since(w.since) > most {
		for _, msg := range slices.Concat(w.open[w.handed:], early) {
			w.handBack(msg)
		}
		w.pull.early, w.open = nil, w.open[:w.handed]
		return
	}
	for _, msg := range slices.Concat(w.open, early) {
		w.report("report that it is in progress", w.conn.Publish(msg.Reply, wordInWork), msg)
	}
}
