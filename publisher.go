package oncebox

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
)

// Publisher returns the publisher for handlers on a router of your own, and for the buses of package cqrs. It passes each message to [Publish],
// with the message's context. A message that a handler returns has the right one. [Settings].Outbox gives it its ordering key.
func (s *Service[Tx]) Publisher() message.Publisher { return publisher{} }

type publisher struct{}

const publisherName = "oncebox.Publisher"

func (publisher) String() string { return publisherName }
func (publisher) Close() error   { return nil }

func (publisher) Publish(topic string, events ...*message.Message) (err error) {
	for i := 0; i < len(events) && err == nil; i++ {
		ctx := events[i].Context()
		if p, _ := ctx.Value(passageKey{}).(*passage); p != nil {
			err = p.publish(ctx, topic, events[i])
		} else if err = Publish(ctx, topic, events[i]); errors.Is(err, noServiceError{}) {
			err = fmt.Errorf("give the event its handler's context, and copy it with CopyWithContext: %w", err)
		}
	}
	return err
}

// publish stores an event. One that the handler has returned is stored only once, since middleware may repeat it.
func (p *passage) publish(ctx context.Context, topic string, event *message.Message) (err error) {
	if ctx.Value(returnedKey{}) != nil {
		defer func() {
			if err != nil {
				p.published.Delete(event)
			} else {
				p.arrived.Add(1)
			}
		}()
		if _, isStored := p.published.LoadOrStore(event, true); isStored {
			return nil
		}
	}
	if p.route.of.recovery == nil {
		err = Publish(ctx, topic, event)
	} else {
		event := event.Copy()
		err = consumer.Settle(ctx, func(ctx context.Context) error { return Publish(ctx, topic, event) })
	}
	if err != nil {
		p.unpublished.Store(&err)
	}
	return err
}

// eventContext has the transaction of a passage, and the values that a handler has given its event.
type eventContext struct {
	context.Context                 //nolint:containedctx // it is one
	values          context.Context //nolint:containedctx // as above
}

// returnedKey is the key by which an eventContext is known.
type returnedKey struct{}

func (c eventContext) Value(key any) any {
	if key == (returnedKey{}) {
		return true
	}
	if value := c.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}
