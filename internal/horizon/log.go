package horizon

import (
	"context"
	"errors"
	"time"
)

// Pausable is the role of a broker's connection whose subscriptions obey a pause.
type Pausable interface {
	// Backlog returns how long the unread messages of a topic are kept.
	Backlog(ctx context.Context, topic string) Backlog
}

// Backlog says when a broker drops unread messages. The zero value means never.
//
// Invariant: it is stored in JSON.
type Backlog struct {
	// Keeps is the age from which they may go; zero if no such limit is known.
	Keeps time.Duration `json:"keeps,omitempty"`
	// Limit names what else may drop them, such as "the topic's retention.bytes", or is empty.
	Limit string `json:"limit,omitempty"`
}

// Log is the role of a broker's connection whose topics keep what was read. A topic that is missing counts as empty.
type Log interface {
	Watched
	// Position returns where a group begins that is to read the messages from a time on, or only future ones if that is zero. Errors
	// include [ErrNoLog] and [ErrHasPosition].
	Position(ctx context.Context, group, topic string, from time.Time) (Position, error)
	// Lost says what shows that a topic no longer has all its messages, or returns "". It is known to have had one at the time had,
	// unless that is zero.
	Lost(ctx context.Context, topic string, had time.Time) (string, error)

	// Rewind moves a group back to a position, and never forward. It takes the offsets if they are within this topic, and otherwise the
	// time. The result is where to begin if the broker does not know the group. Errors include [ErrNoLog] and [ErrInUse].
	Rewind(ctx context.Context, group, topic string, to Position) (Position, error)
}

// Positioned is the role of a broker's connection that keeps the positions of consumers outside the store.
type Positioned interface {
	// HasReadSince reports whether a group has acked a message after a time. It is false if that is unknown.
	HasReadSince(ctx context.Context, group, topic string, since time.Time) bool
	// Newest returns a time that is no earlier than any timestamp in a topic. Errors include [ErrNoLog].
	Newest(ctx context.Context, topic string) (time.Time, error)
}

// Remade is the result of [Log].Lost for a topic that is younger than its first message.
const Remade = "it was made again"

// The errors of [Log].
var (
	ErrNoLog       = errors.New("the topic is a queue, which does not keep what was read")
	ErrHasPosition = errors.New("the group has a position in the topic already")
	ErrInUse       = errors.New("the group has members")
)

// Position is where a new group begins. The zero value is the start of the topic.
//
// Invariant: it is stored in JSON.
type Position struct {
	// Time is that of the first message, on NATS.
	Time time.Time `json:"time,omitzero"`
	// Offsets has the first offset of each partition on Kafka, and the last skipped one under 0 on Postgres. Within is the ID of the
	// topic, or of that row's transaction. A topic that was made anew has another, and is read from its start.
	Offsets map[int32]int64 `json:"offsets,omitempty"`
	Within  string          `json:"within,omitempty"`
	// Progress also skips the rows that had committed beyond an open transaction, on Postgres; see package streams.
	Progress []int64 `json:"progress,omitempty"`
}
