package saga

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"time"
	"unicode"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers/carry"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

// This file is for services that handle commands. They do not need the saga's definition.

// Done returns the answer that a command has taken effect. payload is passed to the saga, and may be nil. On a router, return
// the answer from the command's handler, so that it is stored with the effect. It continues the command's trace, and has
// its correlation ID. In a service, oncebox.HandleCommand answers by itself.
func Done(command *message.Message, payload []byte) *message.Message {
	return answerTo(command, payload, succeeded)
}

// Refused returns the answer that a command is refused permanently and has had no effect. The saga then turns back.
// reason is shown to operators, as one line of at most 2,048 bytes: control characters become spaces, and the rest is
// cut off. If a retry may succeed, return an error from the handler instead.
func Refused(command *message.Message, reason string) *message.Message {
	answer := answerTo(command, nil, refused)
	answer.Metadata.Set(address.Reason, asHeader(reason))
	return answer
}

// asHeader makes any text fit into a header. Its limit is that of a stored reason.
func asHeader(text string) string {
	text = strings.Map(func(r rune) rune { // which also replaces invalid UTF-8
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
	return strings.ToValidUTF8(text[:min(len(text), store.MaxReasonBytes)], "")
}

func answerTo(command *message.Message, payload []byte, what event) *message.Message {
	answer := message.NewMessage(answerID(command, what), payload)
	maps.Copy(answer.Metadata, carry.Reply(command.Context(), command.Metadata))
	for _, name := range address.Echoed() {
		if value := command.Metadata.Get(name); value != "" {
			answer.Metadata.Set(name, value)
		}
	}
	answer.Metadata.Set(address.Outcome, string(what))
	return answer
}

// answerID is the same each time the command has that outcome. A restore may bring the other, which no broker must drop as a copy.
// If the command has lost its id on the way, its address takes that place, or all such answers would have one id.
func answerID(command *message.Message, what event) string {
	id := command.UUID
	if id == "" {
		key, _ := CommandKey(command) // without an address the answer is refused anyway
		id = key.ID
	}
	if what == refused {
		return dedup.CopyMessageID(id, "refusal")
	}
	return dedup.CopyMessageID(id, "answer")
}

// CommandKey is the consumer.KeyFunc for consumers of commands. A command that is sent again has the same key, unless
// an operator retries a step that failed permanently.
func CommandKey(command *message.Message) (dedup.Key, error) {
	to, err := address.From(command.Metadata)
	if err != nil {
		return dedup.Key{}, err
	}
	return to.Key(), nil
}

// Forestaller prevents an action that has not yet taken effect from ever running. *consumer.Consumer and
// *consumer.Leased implement it.
type Forestaller interface {
	Forestall(ctx context.Context, key dedup.Key) (bool, error)
}

// Undo wraps the handler of a compensating command. A compensation can overtake its action; there is then nothing to
// undo, but the action must never run. Undo therefore first forestalls the action on doing, the consumer that handles
// it, which must use [CommandKey]. Both consumers must use the same store. A service has oncebox.HandleCommand instead.
//
// handle is called only if the action's command was already handled, or is so old that its claim may have been swept.
// The command may have been refused, with the answer still in flight, so handle must undo only what exists.
//
// A wrapper around a consumer must pass its method MayHaveForgotten on. Without it Undo warns on the default logger.
func Undo(doing Forestaller, handle message.HandlerFunc) message.HandlerFunc {
	remembers, is := doing.(rememberer)
	if !is {
		slog.Warn("saga: the consumer given to Undo lacks a method, and what it promises is off", "missing", "MayHaveForgotten",
			"risk", "an action whose claim was swept is not undone",
			"next", "a wrapper must pass this method on: embed *consumer.Consumer or *consumer.Leased instead of an interface")
	}
	return func(command *message.Message) ([]*message.Message, error) {
		to, err := address.From(command.Metadata)
		if err != nil {
			return nil, dedup.Permanent(err)
		}
		never, err := doing.Forestall(command.Context(), to.Action().Key())
		if is && never && err == nil {
			var forgotten bool
			forgotten, err = remembers.MayHaveForgotten(command.Context(), to.BeganAt())
			never = !forgotten
		}
		switch {
		case err != nil:
			return nil, err
		case never:
			return []*message.Message{Done(command, nil)}, nil
		}
		return handle(command)
	}
}

// rememberer is a [Forestaller] whose claims can be swept.
type rememberer interface {
	// MayHaveForgotten reports whether a claim that was taken at since, or later, may be gone.
	MayHaveForgotten(ctx context.Context, since time.Time) (bool, error)
}
