package saga

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Action is the work of a step, or its compensation. Create one with [Local], [Leased] or [Command], or in a service with
// oncebox.Step, Send, Request or Await. Its changes to the saga's data are stored only if it succeeds.
type Action[T any] struct {
	inService
	kind    kind
	run     func(ctx context.Context, data *T) error
	by      Performer
	send    func(ctx context.Context, data *T) (outbox.Message, error)
	receive func(ctx context.Context, data *T, answer *message.Message) error
}

// inService is an alias, so that embedding it adds no exported field.
type inService = handle.Action

// event returns the events for which the action waits, or nil.
func (a Action[T]) event() *handle.Event { return handle.Of(&a.inService).Event }

// Local returns an action that runs in the database. As in a consumer's handler, the context carries a transaction:
// the writes and outbox messages of run commit atomically with the instance's progress. An error rolls them back, and
// the action is retried unless the error is marked with [dedup.Permanent].
//
// Don't call other services from run: it holds a connection, and a rollback does not undo their effects.
//
// A run that makes its transaction read-only fails, because the instance is saved in that transaction. A run that
// loses its connection counts as failed after a few uncounted runs have ruled out an outage.
//
// The derived IDs of the messages that run appends depend on the instance and the step. Without lasting keys they depend on
// how often the instance has changed, and a counted failure is a change; see [Definition].LastingKeys.
func Local[T any](run func(ctx context.Context, data *T) error) Action[T] {
	return Action[T]{kind: local, run: run}
}

// Performer runs an effect outside the database once per key. *consumer.Leased implements it; its recovery path
// decides what happens when the outcome is unknown.
type Performer interface {
	// Perform calls run under a lease, unless key has already taken effect or failed permanently. On success, the
	// class is empty and the answer is the one that run returned, now or earlier. Otherwise the class describes the
	// failure.
	Perform(ctx context.Context, key dedup.Key, run func(ctx context.Context) (store.Answer, error)) (store.Answer, dedup.Class, error)
	// Forestall prevents key from ever taking effect. It returns false if key has taken effect, or may have.
	Forestall(ctx context.Context, key dedup.Key) (bool, error)
}

// Leased returns an action outside the database, such as calling a payment provider or sending a mail. The performer
// by runs it under a key that is derived from the instance, the step and its generation, and is propagated to
// providers. No transaction is open while it runs.
//
// The consumer must store answers, because they hold the data that run changes. An answer from a reconciler must be
// JSON too: its fields are merged into the saga's data, and other fields are left unchanged.
func Leased[T any](by Performer, run func(ctx context.Context, data *T) error) Action[T] {
	made := Action[T]{kind: leased, by: by, run: run}
	handle.Of(&made).Performer = by
	return made
}

// Command returns an action that another service performs. The message that send returns gets headers that identify
// the step, and is appended to the outbox in the transaction in which the instance starts waiting. The service answers
// with [Done] or [Refused], which [Runner.Answer] handles. receive, which may be nil, copies what the saga needs from
// a Done answer. Both functions run in the instance's transaction.
//
// Leave the message's ID empty. An answer's ID is derived from it, so two commands must never have the same one.
//
// A compensating command can overtake the command that it undoes; see [Undo].
func Command[T any](send func(ctx context.Context, data *T) (outbox.Message, error), receive func(ctx context.Context, data *T, answer *message.Message) error) Action[T] {
	made := Action[T]{kind: commanded, send: send, receive: receive}
	handle.Of(&made).Commands = true
	return made
}

// answerRoom is what an answer needs beside the data.
const answerRoom = len("Content-Type") + len(wholeData)

// checkRoom refuses a leased action whose consumer would not keep an answer with data of a raised maxBytes.
func (a Action[T]) checkRoom(maxBytes int) error {
	keeper, is := a.by.(interface{ MaxAnswerBytes() int })
	if !is || maxBytes <= store.MaxSagaDataBytes || keeper.MaxAnswerBytes() >= maxBytes+answerRoom {
		return nil
	}
	return fmt.Errorf("its consumer keeps answers of %d bytes, and the data are in them: raise its Answers.MaxBytes to %d, for MaxDataBytes",
		keeper.MaxAnswerBytes(), maxBytes+answerRoom)
}

func (a Action[T]) validate() error {
	switch {
	case a.kind == commanded && a.send == nil && a.event() == nil, a.kind != commanded && a.kind != "" && a.run == nil:
		return errors.New("its function is missing")
	case a.kind == leased && a.by == nil:
		return errors.New("Leased: missing Performer")
	}
	if keeper, is := a.by.(interface{ KeepsAnswers() bool }); is && !keeper.KeepsAnswers() {
		return errors.New("Leased: its consumer keeps no answers, and the data that a step has changed are in them: leave Answers.Policy as it is")
	}
	return nil
}

// validateUndoing is validate for a compensation.
func (a Action[T]) validateUndoing() error {
	if a.event() != nil {
		return errors.New("only a step's Do can wait for an event")
	}
	return a.validate()
}

// action is an Action on data in JSON.
type action struct {
	kind    kind
	by      Performer
	run     func(ctx context.Context, data []byte) ([]byte, error)
	send    func(ctx context.Context, data []byte) (outbox.Message, []byte, error)
	receive func(ctx context.Context, data []byte, answer *message.Message) ([]byte, error)
	lay     func(data, answer []byte) ([]byte, error)
	// topic is that of a typed command.
	topic string
	// event is nil unless it waits for one, which it then gives to take.
	event *handle.Event
	take  func(data []byte, event reflect.Value) ([]byte, error)
}

func (a Action[T]) untyped(maxBytes int) action {
	return action{
		kind: a.kind, by: a.by, event: a.event(), topic: handle.Of(&a.inService).Topic,
		take: func(data []byte, event reflect.Value) ([]byte, error) {
			return edit(data, maxBytes, func(typed *T) error { return a.event().Take(typed, event) })
		},
		run: func(ctx context.Context, data []byte) ([]byte, error) {
			return edit(data, maxBytes, func(typed *T) error { return a.run(ctx, typed) })
		},
		send: func(ctx context.Context, data []byte) (command outbox.Message, changed []byte, err error) {
			changed, err = edit(data, maxBytes, func(typed *T) (err error) {
				command, err = a.send(ctx, typed)
				return err
			})
			return command, changed, err
		},
		receive: func(ctx context.Context, data []byte, answer *message.Message) ([]byte, error) {
			if a.receive == nil {
				return data, nil
			}
			return edit(data, maxBytes, func(typed *T) error { return a.receive(ctx, typed, answer) })
		},
		lay: func(data, answer []byte) ([]byte, error) {
			return edit(data, maxBytes, func(typed *T) error { return decode(answer, typed) })
		},
	}
}
