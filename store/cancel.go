package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
)

// Canceler is an [Appender] that can take delayed messages back.
type Canceler interface {
	// Cancel removes the selected messages that still wait for their time, and returns how many they are. It works in
	// the transaction that Append would use, and has its errors. It sees what that transaction has appended, and
	// what others have committed.
	//
	// If the transaction commits, the messages that were counted are never published; if not, they wait as before.
	// Until then no relay takes them, and another Cancel of them waits. A message that a relay has taken is not counted.
	Cancel(ctx context.Context, which Delayed) (canceled int, err error)
}

// Delayed selects the delayed messages of a topic. It needs ID or Key; with both, a message must have both.
type Delayed struct {
	// Topic is the messages' topic. Required.
	Topic string
	// ID is the id with which a message was appended.
	ID string
	// Key is an ordering key. It finds messages whose ids were derived, and so are not known to the program.
	Key string
}

// Validate reports every invalid field, without its value. The error wraps [ErrMessage].
func (d Delayed) Validate() error {
	wrong := []error{checkText("Topic", d.Topic), checkText("ID", d.ID), checkText("Key", d.Key)}
	if d.Topic == "" {
		wrong = append(wrong, errors.New("Topic: is empty"))
	}
	if d.ID == "" && d.Key == "" {
		wrong = append(wrong, errors.New("ID and Key: both are empty"))
	}
	if err := errors.Join(wrong...); err != nil {
		return fmt.Errorf("%w: %w", ErrMessage, err)
	}
	return nil
}

// Selects reports whether a message is one of them. It may have the id that [MessageIDs] gives to a copy.
func (d Delayed) Selects(m Message) bool {
	return m.Delay > 0 && m.Topic == d.Topic && (d.Key == "" || m.Key == d.Key) &&
		(d.ID == "" || m.ID == d.ID || m.ID == dedup.CopyMessageID(d.ID, d.Topic))
}
