package store

import (
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// SagaLock says how an instance is to be locked.
type SagaLock struct {
	// ID identifies the instance.
	ID dedup.ClaimID
	// Seen, if set, is the instance as last read. The store may pass it to change without rereading it or blocking
	// other callers. The result is saved only if the version is unchanged; otherwise the error is [ErrSagaMoved].
	Seen *Saga
	// IdleTimeout ends the transaction when it is left idle for longer, so that a process that is
	// frozen can't hold the instance. Zero leaves the server's limit.
	IdleTimeout time.Duration
}

// SagaChange is an update to an instance.
type SagaChange struct {
	// State is the new state.
	State SagaState
	// Definition is the version of the definition that it follows now.
	Definition int
	// Data are in JSON, at most [MaxSagaDataBytes].
	Data []byte
	// Reason is the text of a failure, for operators; cut to [MaxReasonBytes].
	Reason string
	// Timer says when the instance is to be taken next.
	Timer SagaTimer
	// Event names the change in the log, 1 to 64 bytes. It is logged with the step, direction and attempts from
	// before the change.
	Event string
	// Who and Why are the author and reason of an operator's change.
	Who, Why string
}

// Validate checks the change. The error omits the values of Data, Who and Why.
func (c SagaChange) Validate() error {
	switch {
	case c.Event == "" || len(c.Event) > 64:
		return fmt.Errorf("Event: %d bytes, want 1 to 64", len(c.Event))
	case c.Definition < 1:
		return fmt.Errorf("Definition: %d is less than 1", c.Definition)
	case c.Timer.After < 0:
		return fmt.Errorf("Timer.After: %v is negative", c.Timer.After)
	case c.Who != "" || c.Why != "":
		if err := (Order{Who: c.Who, Why: c.Why}).Validate(); err != nil {
			return err
		}
	}
	return checkSaga(c.State, c.Data)
}

// SagaTimer sets when an instance is next due. The zero SagaTimer leaves the timer unchanged, so the current runner
// keeps the instance.
type SagaTimer struct {
	// Set makes the instance due once After has passed.
	Set   bool
	After time.Duration
	// Remove makes it never due, until a timer is set again.
	Remove bool
}
