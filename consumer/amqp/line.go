package amqp

import (
	"container/list"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// arrival is a prefetched message. Its AckTimeout starts when the server sends it, not when its handler starts.
type arrival struct {
	amqp.Delivery
	// turnBy is when a message that is still waiting is requeued: the last moment that leaves a handler its time.
	turnBy time.Time
	// answerBy is when a nacked message is put back, whatever its delay.
	answerBy time.Time

	// scarce means that the queue may drop it after a few more returns; keepUntil limits how long that keeps a subscription open.
	scarce    bool
	keepUntil time.Time
	note      *flow.Note // of its last delivery, or nil

	place *list.Element // in answers.owed; nil once the ack or nack is sent
	taken *list.Element // in answers.intake
	begun bool          // passed to its handler
	acked bool          // its ack goes out with the next send
}

// lookEvery returns the interval between checks for overdue messages.
func (c *Config) lookEvery() time.Duration { return max(c.AckTimeout/20, time.Millisecond) }

func (c *Config) arrived(delivery amqp.Delivery) *arrival {
	now := time.Now()
	turn := c.AckTimeout/2 - c.lookEvery()
	if c.Batch > 1 {
		turn -= min(feedback.LongestBatch, c.AckTimeout/10)
	}
	limit := lowLimit // Make says nothing about a queue that exists, or about policies
	if c.ManagementURL != "" {
		limit = c.limit
	}
	return &arrival{
		Delivery: delivery, turnBy: now.Add(turn), answerBy: now.Add(c.AckTimeout / 10 * 9),
		scarce: subscription.IsScarce(returnsOf(delivery), limit), keepUntil: now.Add(c.AckTimeout / 3),
	}
}

func (a *arrival) isOverdue() bool { return !time.Now().Before(a.turnBy) }

// line holds the messages that wait for a handler, in order of arrival.
type line []*arrival

// take removes and returns a batch of up to most messages, starting with the first. It never mixes new and
// redelivered messages, so one that keeps failing cannot roll back new ones.
func (l *line) take(most int) []*arrival {
	some, rest := make([]*arrival, 0, min(most, len(*l))), (*l)[:0]
	for _, one := range *l {
		if len(some) < most && (len(some) == 0 || one.Redelivered == some[0].Redelivered) {
			some = append(some, one)
		} else {
			rest = append(rest, one)
		}
	}
	clear((*l)[len(rest):])
	*l = rest
	return some
}
