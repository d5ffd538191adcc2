// Package flow attaches the engine's note to a Watermill message, for oncebox's own subscribers. A message has no other place
// for it than its context.
package flow

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
)

// Note goes with one delivery. Its subscriber sets the fields of the [feedback.Note] in it before it delivers the message.
type Note struct {
	engine.Arrival
	// Decoded keeps the value of a typed message until its handler takes it.
	Decoded decoded.Slot
}

// Key is the context key of a value that embeds a message's [Note].
type Key struct{}

func (n *Note) note() *Note { return n }

// NoteOf returns the note of a message. consumer.WithStamp or consumer.FeedbackFor must have been called for it.
func NoteOf(msg *message.Message) *Note {
	holder, _ := msg.Context().Value(Key{}).(interface{ note() *Note })
	return holder.note()
}

// LastStartError is how the module of SQS names it. A release of that module must compile with every later library.
type LastStartError = feedback.LastStartError
