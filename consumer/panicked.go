package consumer

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/ThreeDotsLabs/watermill/message"
)

// recoverer converts a handler's panic to an error. Watermill's Recoverer prints the whole value, which may
// reveal a message, or a key in the details of a database error.
func recoverer(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) (produced []*message.Message, err error) {
		defer func() {
			if fault := recover(); fault != nil {
				produced, err = nil, panicked(fault)
			}
		}()
		return next(msg)
	}
}

// panicked converts a panic to an error with a stack trace. For a value that is neither an error nor a
// string it includes only the type.
func panicked(fault any) error {
	text := fmt.Sprintf("%T", fault)
	switch fault := fault.(type) {
	case error:
		text = fault.Error()
	case string:
		text = fault
	}
	return errors.New("panic: " + text + "\n" + string(debug.Stack()))
}
