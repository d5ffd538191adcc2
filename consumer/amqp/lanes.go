package amqp

import (
	"context"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

func (r *reader) newLanes() *subscription.Lanes[*arrival] {
	return &subscription.Lanes[*arrival]{
		Output: r.output, Log: r.log,
		Concurrency: r.config.Concurrency, Batch: r.config.Batch, Window: r.config.Prefetch, NackDelay: r.config.NackDelay,
		Message: func(ctx context.Context, one *arrival, _ int) *message.Message { return r.message(ctx, one) },
	}
}

// serveLanes moves the messages of a session into the lanes, until it or the subscription ends, or a message has been
// held for too long.
//
// Invariant: messages go back only by the end of the connection, all at once. A nack loses a message's place, and after a
// cancel the next consumer gets new messages while older ones are still here.
func (r *reader) serveLanes(ctx, stopping, patience context.Context, current *session) {
	owning, end := context.WithCancel(stopping)
	acked := make(chan struct{}, 1)
	source := r.lanes.Open(ctx, owning, patience, subscription.Hooks[*arrival]{Acked: func(one *arrival) {
		current.answers.ack(one)
		select {
		case acked <- struct{}{}:
		default:
		}
	}})
	r.queue.Reconnect.Store(new(func() {
		if owning.Err() == nil {
			r.log.Warn("RabbitMQ node has lost its cluster, since the queue counts no consumer; trying another", watermill.LogFields{"server": current.conn.RemoteAddr().String()})
			end()
		}
	}))
	alive := r.feed(owning, current, source, acked)
	end()
	closed := make(chan struct{})
	r.sessions.Go(func() {
		defer close(closed)
		if source.Close(); patience.Err() != nil {
			r.logAbandoned()
		}
	})
	if alive {
		r.drain(current, closed)
	}
	current.close()
}

// feed reports whether the session can still take acks.
func (r *reader) feed(owning context.Context, from *session, to *subscription.Source[*arrival], acked <-chan struct{}) (alive bool) {
	look := time.NewTicker(r.config.lookEvery())
	defer look.Stop()
	for {
		select {
		case delivery, open := <-from.deliveries:
			if !open {
				r.logEnd(from)
				return false
			}
			r.put(to, from.answers.owe(r.config.arrived(delivery)))
		case <-acked:
			from.answers.send()
		case <-look.C:
			from.answers.send()
			if oldest := from.answers.oldest(); oldest != nil && oldest.isOverdue() {
				r.log.Info("Message is unfinished after half of AckTimeout; all unfinished ones go back to the queue, and are redelivered in order",
					watermill.LogFields{"AckTimeout": r.config.AckTimeout})
				return true
			}
		case <-owning.Done():
			return true
		}
	}
}

func (r *reader) put(to *subscription.Source[*arrival], one *arrival) {
	if r.priorities.differ(one.Priority) {
		r.log.Info("Messages differ in their priority: those of one ordering key must not, or the queue may reorder them", nil)
	}
	entries := []subscription.Entry[*arrival]{{One: one, Stamp: one.Timestamp}}
	to.SetKeys(entries, r.config.OrderingKey, func(one *arrival) (*message.Message, bool) {
		msg, _ := Unmarshal(one.Delivery) // its delivery logs the error
		return msg, one.Redelivered
	})
	to.Put(entries...)
}

// drain waits for the running handlers, and sends their acks. It does not wait until the server's own timeout, which may
// take messages back out of order.
func (r *reader) drain(current *session, closed <-chan struct{}) {
	defer current.answers.send()
	for {
		current.answers.send()
		oldest := current.answers.oldest()
		if oldest == nil {
			return
		}
		left := time.Until(oldest.answerBy) + r.config.lookEvery()
		if left <= 0 {
			return
		}
		select {
		case <-closed:
			return
		case <-time.After(left):
		}
	}
}
