package amqp

import (
	"encoding/json"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// QuorumQueue is the arguments of a queue that Make makes on a server.
var QuorumQueue = quorumQueue

// WireOf is what a redrive needs of a delivery beside its metadata.
var WireOf = wireOf

// CheckQueue judges what the management API of a server says of a queue.
func CheckQueue(answer, server string, maxAttempts int) error {
	var described queueDescription
	if err := json.Unmarshal([]byte(answer), &described); err != nil {
		return err
	}
	return described.check(server, maxAttempts)
}

// ConsumerTimeout is what the management API says of a queue's own.
func ConsumerTimeout(answer string) (time.Duration, error) {
	var described queueDescription
	err := json.Unmarshal([]byte(answer), &described)
	return described.consumerTimeout(), err
}

// Channel is the messages of a channel and the answers that it owes.
type Channel struct {
	answers answers
	all     []*arrival
}

// Receive is a message that comes, with the next delivery tag.
func (c *Channel) Receive(from amqp.Acknowledger) { c.ReceiveFor(from, 0) }

// ReceiveFor is Receive for a message that may wait for so long.
func (c *Channel) ReceiveFor(from amqp.Acknowledger, wait time.Duration) {
	one := &arrival{Delivery: amqp.Delivery{Acknowledger: from, DeliveryTag: uint64(len(c.all) + 1)}, turnBy: time.Now().Add(wait)}
	c.all = append(c.all, c.answers.owe(one))
}

// Begin reports whether a handler gets the message of a tag.
func (c *Channel) Begin(tag uint64) bool { return c.answers.begin(c.all[tag-1]) }

// Ack notes that the message of a tag is done.
func (c *Channel) Ack(tag uint64) { c.answers.ack(c.all[tag-1]) }

// Send tells the server what is done.
func (c *Channel) Send() { c.answers.send() }

// Requeue puts the message of a tag back.
func (c *Channel) Requeue(tag uint64) { c.answers.requeue(c.all[tag-1]) }
