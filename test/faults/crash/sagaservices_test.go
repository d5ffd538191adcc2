//go:build failpoint

package crash_test

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// services are handlers by topic. As a sink they confirm what is acked: after a crash the relay
// delivers the rest again, and all of which it has not saved that it was.
type services map[string]message.HandlerFunc

// Publish delivers messages; see [outbox.Sink].
func (s services) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 4, func(one store.Outgoing) error {
		msg := message.NewMessage(one.ID, one.Payload)
		for name, value := range one.Headers {
			msg.Metadata.Set(name, value)
		}
		if _, err := s[one.Topic](msg); err != nil {
			return errors.New(err.Error()) // a nack has no class, by which the relay might give up
		}
		return nil
	})
}

// services are the inventory, and the runner itself for the answers.
func (s seller) services(runner *saga.Runner) (services, error) {
	of := func(name string, by consumer.Keyer) (*consumer.Consumer, error) {
		return consumer.New(s.store, consumer.Config{Name: s.name(name), Key: by, NackDelay: time.Millisecond, BusyHold: -1, MaxAttempts: 1000})
	}
	reserving, err := of("reserve", consumer.KeyFunc(saga.CommandKey))
	if err != nil {
		return nil, err
	}
	releasing, err := of("release", consumer.KeyFunc(saga.CommandKey))
	if err != nil {
		return nil, err
	}
	answering, err := of("answers", consumer.MessageUUID())
	if err != nil {
		return nil, err
	}
	return services{
		"reserve": reserving.Middleware(s.answers(s.reserve)),
		"release": releasing.Middleware(s.answers(saga.Undo(reserving, s.release))),
		"answers": answering.Middleware(func(answer *message.Message) ([]*message.Message, error) {
			return nil, runner.Answer(answer)
		}),
	}, nil
}

// answers stores a handler's answer in its transaction.
func (s seller) answers(handle message.HandlerFunc) message.HandlerFunc {
	to := outbox.NewPublisher(s.store)
	return func(command *message.Message) ([]*message.Message, error) {
		made, err := handle(command)
		if err != nil {
			return nil, err
		}
		failpoint.Hit(failpoint.Written)
		for _, answer := range made {
			answer.SetContext(command.Context())
		}
		return nil, to.Publish("answers", made...)
	}
}

// reserve takes a piece from the shelf, if there is one.
func (s seller) reserve(command *message.Message) ([]*message.Message, error) {
	taken, err := s.take(command.Context())
	switch {
	case err != nil:
		return nil, err
	case !taken:
		return []*message.Message{saga.Refused(command, "sold out")}, nil
	}
	return []*message.Message{saga.Done(command, nil)}, s.note(command.Context(), string(command.Payload)+reserved)
}

// release puts it back, if it was there.
func (s seller) release(command *message.Message) ([]*message.Message, error) {
	done, order := []*message.Message{saga.Done(command, nil)}, string(command.Payload)
	moved, err := s.putBack(command.Context(), order+reserved)
	if err != nil || !moved {
		return done, err
	}
	return done, s.note(command.Context(), order+released)
}
