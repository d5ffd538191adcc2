package amqp

import (
	"container/list"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// answers tracks the ack or nack that a channel owes the server for each message.
type answers struct {
	intake *feedback.Intake

	mu sync.Mutex // guards the rest, and the order of what is sent
	// owed has each *arrival that is not answered, in the order of their delivery tags.
	owed list.List
	// acked are those whose ack is not sent.
	acked []*arrival
}

func (a *answers) owe(one *arrival) *arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	one.place, one.taken = a.owed.PushBack(one), a.intake.Take()
	return one
}

// ack queues a message's ack for the next send.
func (a *answers) ack(one *arrival) {
	a.mu.Lock()
	defer a.mu.Unlock()
	one.acked = true
	a.acked = append(a.acked, one)
}

// send sends the queued acks. One multiple ack covers all messages before the oldest unfinished one; later ones are
// acked individually. If the session has ended, the acks fail and the messages are redelivered.
func (a *answers) send() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sendAll()
}

func (a *answers) sendAll() {
	var last *arrival
	count := 0
	for first := a.owed.Front(); first != nil && first.Value.(*arrival).acked; first = a.owed.Front() {
		last = first.Value.(*arrival)
		a.settle(last)
		count++
	}
	if last != nil {
		_ = last.Ack(count > 1)
	}
	for _, one := range a.acked {
		if one.place != nil {
			a.settle(one)
			_ = one.Ack(false)
		}
	}
	clear(a.acked)
	a.acked = a.acked[:0]
}

// oldest returns the first message that is not answered, or nil.
func (a *answers) oldest() *arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	if first := a.owed.Front(); first != nil {
		one, _ := first.Value.(*arrival)
		return one
	}
	return nil
}

// hasScarce reports whether the end of the session would cost a message one of its last returns, and it can still be kept.
func (a *answers) hasScarce() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for next := a.owed.Front(); next != nil; next = next.Next() {
		if one, _ := next.Value.(*arrival); one.scarce && time.Now().Before(one.keepUntil) {
			return true
		}
	}
	return false
}

// unbegin lets a nacked message wait for a handler again.
func (a *answers) unbegin(one *arrival) {
	a.mu.Lock()
	defer a.mu.Unlock()
	one.begun, one.Redelivered = false, true
}

// begin sends the queued acks, and reports whether the message is still held and may go to its handler. It requeues
// a message that has waited too long, for example behind others of a batch that was rolled back.
func (a *answers) begin(one *arrival) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.sendAll()
	if one.place != nil && one.isOverdue() {
		a.putBack(one)
	}
	one.begun = one.place != nil
	return one.begun
}

// handBack requeues the chosen messages that have not been passed to a handler.
func (a *answers) handBack(chosen func(one *arrival) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for next := a.owed.Front(); next != nil; {
		one := next.Value.(*arrival)
		next = next.Next()
		if !one.begun && chosen(one) {
			a.putBack(one)
		}
	}
}

// requeue returns a message to the queue, unless that is already done. It can fail only if the channel is gone, in
// which case the server has requeued the message itself.
//
// Invariant: it is a nack. RabbitMQ 4.3 counts a reject against the delivery limit.
//
// Invariant: the nack is sent before another goroutine can see the message as answered. Otherwise a multiple ack of
// a later message would include it.
func (a *answers) requeue(one *arrival) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if one.place != nil {
		a.putBack(one)
	}
}

func (a *answers) putBack(one *arrival) {
	a.settle(one)
	_ = one.Nack(false, true)
}

func (a *answers) settle(one *arrival) {
	a.owed.Remove(one.place)
	a.intake.Settle(one.taken, one.acked)
	one.place = nil
}

// forsake is for a channel that has closed, so that its messages are back in the queue.
func (a *answers) forsake() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for next := a.owed.Front(); next != nil; next = next.Next() {
		one, _ := next.Value.(*arrival)
		a.intake.Settle(one.taken, one.acked)
	}
}
