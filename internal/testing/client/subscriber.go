package client

import (
	"context"
	"maps"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Partition is a subscriber that behaves as those of watermill-kafka and watermill-sql do: it delivers one message at a time, and each again
// until it is acked. A message keeps the values of its context. Subscriptions take turns at one position.
type Partition struct {
	waiting chan *message.Message
	current *message.Message
	turn    chan struct{}
	// Acked counts the messages that are finished.
	Acked atomic.Int64
}

// NewPartition returns an empty one, with room for 1,000 messages.
func NewPartition() *Partition {
	return &Partition{waiting: make(chan *message.Message, 1000), turn: make(chan struct{}, 1)}
}

// Send adds messages.
func (p *Partition) Send(messages ...*message.Message) {
	for _, msg := range messages {
		p.waiting <- msg
	}
}

// Subscribe delivers until ctx ends.
func (p *Partition) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	out := make(chan *message.Message)
	go func() {
		defer close(out)
		p.turn <- struct{}{}
		defer func() { <-p.turn }()
		for ctx.Err() == nil {
			if p.current != nil {
				p.deliver(ctx, out)
				continue
			}
			select {
			case p.current = <-p.waiting:
			case <-ctx.Done():
			}
		}
	}()
	return out, nil
}

func (p *Partition) deliver(ctx context.Context, out chan<- *message.Message) {
	delivering, end := context.WithCancel(p.current.Context())
	defer end()
	msg := message.NewMessageWithContext(delivering, p.current.UUID, p.current.Payload)
	maps.Copy(msg.Metadata, p.current.Metadata)
	out <- msg
	select {
	case <-msg.Acked():
		p.current = nil
		p.Acked.Add(1)
	case <-msg.Nacked():
	case <-ctx.Done():
	}
}

// Close does nothing, so that a later router can go on.
func (*Partition) Close() error { return nil }
