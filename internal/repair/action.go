package repair

import (
	"errors"
	"slices"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Action is something that an operator can do.
type Action interface {
	// Arguments returns the arguments with which the command does the same. They are not quoted, and leave out the
	// database, --who and --why.
	Arguments() []string
}

// Order says who asks for a change, and why. Actions embed it, and the audit trail keeps it. Do needs 1 to 255 bytes
// in each field; Plan needs neither.
type Order struct{ Who, Why string }

// IsRefusal reports whether err concerns only one letter, parked message or saga instance, which is gone or in the wrong
// state. An action on several goes on with the others.
func IsRefusal(err error) bool {
	return slices.ContainsFunc([]error{
		store.ErrChanged, store.ErrNoLetter, store.ErrClaimTaken, store.ErrKeyTaken, store.ErrMessage,
		store.ErrNotParked, store.ErrSagaMoved, store.ErrNoSaga, saga.ErrCannotTurnBack, saga.ErrNotParked, errObserves,
	}, func(refusal error) bool { return errors.Is(err, refusal) })
}
