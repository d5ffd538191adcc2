package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
)

// Sagas is the role of a store that keeps saga instances. All methods are safe for concurrent use. Each writes in its
// own transaction, except that OpenSaga and ChangeSaga join an enclosing unit of work.
type Sagas interface {
	// OpenSaga stores a new instance, due immediately. If the id exists, it returns that instance and changes
	// nothing.
	OpenSaga(ctx context.Context, opening SagaOpening) (found *Saga, err error)

	// TakeSagas leases and returns due instances, earliest first. It skips instances that another runner is taking.
	TakeSagas(ctx context.Context, wanted SagaWanted) ([]TakenSaga, error)

	// PostponeSaga undoes a take and makes the instance due after the given delay. It does nothing if the timer was
	// set or taken again since.
	PostponeSaga(ctx context.Context, taken TakenSaga, after time.Duration) error

	// ChangeSaga locks an instance, calls change, saves the result and returns the updated instance. The context of
	// change carries the transaction. If change fails, nothing is saved and its error is returned. Concurrent changes
	// wait, unless lock.Seen is set. Other errors are [ErrNoSaga], [ErrSagaMoved], [ErrSagaChangedInside], and those
	// of [Unit.Commit].
	ChangeSaga(ctx context.Context, lock SagaLock, change func(ctx context.Context, found Saga) (SagaChange, error)) (Saga, error)

	// FindSaga returns an instance, or [ErrNoSaga].
	FindSaga(ctx context.Context, id dedup.ClaimID) (Saga, error)

	// ListSagas returns up to limit (1 to 1000) instances of the named saga in the set's order, after skipping skip.
	ListSagas(ctx context.Context, name string, which SagaSet, skip, limit int) ([]Saga, error)

	// SagaLog returns up to limit (1 to 1000) of an instance's latest log entries, oldest first. In the context of ChangeSaga it should
	// need no extra connection.
	SagaLog(ctx context.Context, id dedup.ClaimID, limit int) ([]SagaEntry, error)

	// SaveSagaRules stores a definition's rules as JSON, so that operators can act on instances without the program.
	// It writes nothing if they are already stored.
	SaveSagaRules(ctx context.Context, saga Consumer, definition int, rules []byte) error

	// SagaRules returns a definition's rules as equivalent JSON, possibly reformatted, or [ErrNoSagaRules]. In the
	// context of ChangeSaga it needs no extra connection.
	SagaRules(ctx context.Context, name string, definition int) ([]byte, error)

	// SagasDue returns a channel that is signalled after a commit in this process makes an instance due. stop
	// unsubscribes.
	SagasDue() (rung <-chan struct{}, stop func())
}

// SagaTimers is the role of a store of [Sagas] that can tell an instance that pauses from one that a runner has. Without
// it, operators can retry only parked instances.
type SagaTimers interface {
	// SagaPauses reports whether an instance waits for its step's next try: no runner has taken it since a change left
	// it with failed attempts, or since PostponeSaga. In doubt it reports false, as for an instance that is missing. In
	// the context of ChangeSaga without SagaLock.Seen, the answer holds until the change ends.
	SagaPauses(ctx context.Context, id dedup.ClaimID) (bool, error)
}

// ErrSagaMoved means that another caller has changed an instance since it was read.
var ErrSagaMoved = errors.New("instance of a saga was changed by another")

// ErrSagaChangedInside means that a change called ChangeSaga on its own instance, and would overwrite the result.
// Neither change was saved.
var ErrSagaChangedInside = errors.New("instance of a saga was changed inside its own change: return one change for both")

// ErrNoSaga means that there is no instance under an id: it never began, or its retention is over.
var ErrNoSaga = errors.New(parked.NoSaga)

// ErrNoSagaRules means that the rules of a definition were never stored.
var ErrNoSagaRules = errors.New("rules of this version of the saga are not stored: start a runner of that version")

// Saga is an instance of a saga.
type Saga struct {
	SagaState
	// ID names the instance.
	ID dedup.ClaimID
	// Name is the saga's name, and Definition the version that the instance follows.
	Name       string
	Definition int
	// Key is the key that it was started with.
	Key dedup.Key
	// Fingerprint is what it was started with; zero when none was declared.
	Fingerprint dedup.Fingerprint
	// Version grows by one with each change.
	Version int64
	// Data are its data, in JSON.
	Data []byte
	// Unreadable wraps [ErrUnreadable] if they could not be decrypted. Data is then the ciphertext, which a change must keep.
	Unreadable error
	// Reason is the text of the last failure, for operators.
	Reason string
	// CreatedAt, ChangedAt and EndedAt are times of the store's clock; EndedAt is zero before the end.
	CreatedAt, ChangedAt, EndedAt time.Time
	// Namespace is the saga's, for the IDs and keys of its commands; empty if it has none.
	Namespace string
	// Headers are those of its [SagaOpening]; nil if it had none. They never change.
	Headers map[string]string
}

// SagaSet is a set of instances.
type SagaSet string

// The sets that can be listed.
const (
	// SagasParked need an operator; those that have waited longest come first.
	SagasParked SagaSet = "parked"
	// SagasLive have a timer: they are running, or parked and due to be rechecked. The earliest due come first.
	SagasLive SagaSet = "live"
)

// SagaEntry is an entry in an instance's log.
type SagaEntry struct {
	// Version is the instance's version after the event.
	Version int64
	// At is the time of the event.
	At time.Time
	// Event is what happened to Step. Undoing reports whether the instance was compensating.
	Event   string
	Step    string
	Undoing bool
	// Attempts is how many runs of the step had failed before.
	Attempts int
	// Status is the instance's status after the event.
	Status SagaStatus
	// Reason is the text of a failure.
	Reason string
	// Who and Why are the author and reason of an operator's change.
	Who, Why string
}

// SagaStatus is the status of an instance.
type SagaStatus string

// The statuses of an instance.
const (
	// SagaRunning: its steps are being done.
	SagaRunning SagaStatus = "RUNNING"
	// SagaCompensating: its steps are being undone, the last one first.
	SagaCompensating SagaStatus = "COMPENSATING"
	// SagaCompleted: all steps are done. Terminal.
	SagaCompleted SagaStatus = "COMPLETED"
	// SagaRolledBack: all completed steps are compensated. Terminal.
	SagaRolledBack SagaStatus = "ROLLED_BACK"
	// SagaCompensationFailed: a step could not be undone. Parked until an operator decides.
	SagaCompensationFailed SagaStatus = "COMPENSATION_FAILED"
	// SagaStuck: a step failed permanently where compensation is not possible, or the instance can't be
	// worked on. Parked until an operator decides.
	SagaStuck SagaStatus = "STUCK"
	// SagaUnknown: it is unknown whether a step has taken effect. Parked until that is found out.
	SagaUnknown SagaStatus = "UNKNOWN"
)

// Ended reports whether the status is terminal.
func (s SagaStatus) Ended() bool { return s == SagaCompleted || s == SagaRolledBack }

// Parked reports whether an instance of this status needs an operator.
func (s SagaStatus) Parked() bool {
	return s == SagaCompensationFailed || s == SagaStuck || s == SagaUnknown
}

// SagaState is the progress of an instance.
type SagaState struct {
	// Status is its current status.
	Status SagaStatus
	// Undoing reports whether it is compensating, or was parked while compensating.
	Undoing bool
	// Step is the step to run or compensate; empty once the instance has ended.
	Step string
	// Sent means that the step's command is in flight or done. Awaiting means that its answer is outstanding.
	Sent, Awaiting bool
	// Attempts is how many runs of the step have failed.
	Attempts int
	// Generation counts the permitted executions of the step in this direction, from 1.
	Generation int
	// Done are the steps that have taken effect and are not undone, in order.
	Done []DoneStep
}

// DoneStep is a step that has taken effect.
type DoneStep struct {
	// Name is the step's name.
	Name string `json:"name"`
	// Generation is the execution that took effect.
	Generation int `json:"generation"`
	// InDoubt means that the step's outcome is unknown, and must be resolved before it is compensated.
	InDoubt bool `json:"in_doubt,omitempty"`
}

// MaxSagaDataBytes is the default limit of an instance's data. It is slightly below a leased consumer's limit for
// answers, because a leased step stores its updated data in an answer.
const MaxSagaDataBytes = 1_000_000

// LargestSagaDataBytes is how far a saga can raise [MaxSagaDataBytes]. A runner holds each instance in memory.
const LargestSagaDataBytes = 64 << 20

// SagaOpening is a new instance.
type SagaOpening struct {
	// ID is that of [dedup.NewSagaID] for Saga and Key. Required.
	ID dedup.ClaimID
	// Saga has the saga's name, and how long an instance is kept after its end. Required.
	Saga Consumer
	// Definition is the version of the definition, from 1. Required.
	Definition int
	// Key is kept for operators. Required.
	Key dedup.Key
	// Fingerprint digests what must not differ under one key; zero declares nothing.
	Fingerprint dedup.Fingerprint
	// State is the initial state. Required.
	State SagaState
	// Data are in JSON, at most MaxDataBytes. Required.
	Data []byte
	// MaxDataBytes is the saga's limit, up to [LargestSagaDataBytes]. Defaults to [MaxSagaDataBytes].
	MaxDataBytes int
	// Headers are the trace context and correlation ID that its steps continue. A store that does not keep them still
	// runs the saga correctly, outside that trace.
	Headers map[string]string
}

// Validate reports the first invalid field. The error omits the key.
func (o SagaOpening) Validate() error {
	_, err := o.Key.Canonical()
	switch {
	case o.ID.IsZero():
		return errors.New("ID: missing")
	case err != nil:
		return fmt.Errorf("Key: %w", err)
	case o.Saga.Retention <= 0:
		return fmt.Errorf("Saga.Retention: %v is not positive", o.Saga.Retention)
	case o.Definition < 1:
		return fmt.Errorf("Definition: %d is less than 1", o.Definition)
	}
	return checkSaga(o.State, o.Data, min(cmp.Or(o.MaxDataBytes, MaxSagaDataBytes), LargestSagaDataBytes))
}

func checkSaga(state SagaState, data []byte, maxBytes int) error {
	switch {
	case state.Status == "":
		return errors.New("State.Status: missing")
	case state.Awaiting && !state.Sent:
		return errors.New("State.Awaiting: no command was sent")
	case (state.Step == "") != state.Status.Ended():
		return errors.New("State.Step: is there at an end, or missing before")
	case len(data) == 0 || len(data) > maxBytes:
		return fmt.Errorf("Data: %d bytes, want 1 to %d", len(data), maxBytes)
	}
	return nil
}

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
	// Messages is the claim from which the change's messages derive their ids, unless it joins a unit. Defaults to one of the
	// instance's next version.
	Messages dedup.ClaimID
}

// SagaChange is an update to an instance.
type SagaChange struct {
	// State is the new state.
	State SagaState
	// Definition is the version of the definition that it follows now.
	Definition int
	// Data are in JSON, at most [LargestSagaDataBytes].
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
	return checkSaga(c.State, c.Data, LargestSagaDataBytes)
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

// SagaWanted selects the instances to take.
type SagaWanted struct {
	// Name is the saga's name.
	Name string
	// Definition is the newest version that the caller knows. Instances of later versions are skipped.
	Definition int
	// Suspect selects instances that were taken at least twice without any change, which are otherwise skipped. Run
	// them in isolation: one of them may be crashing its process.
	Suspect bool
	// Limit is how many to take, from 1 to 1000.
	Limit int
	// Lease is how long the caller has them exclusively. It must be positive.
	Lease time.Duration
}

// Validate checks Limit and Lease.
func (w SagaWanted) Validate() error {
	switch {
	case w.Limit < 1 || w.Limit > 1000:
		return fmt.Errorf("Limit: %d is not from 1 to 1000", w.Limit)
	case w.Lease <= 0:
		return fmt.Errorf("Lease: %v is not positive", w.Lease)
	}
	return nil
}

// TakenSaga is an instance that was taken.
type TakenSaga struct {
	Saga
	// TimerVersion is the version for which the timer was set. If it equals Version, the timer has fired; otherwise a
	// runner died partway.
	TimerVersion int64
	// Takes counts the takes since the timer was set, and Vain those since the last change. Both include this one.
	Takes, Vain int
}

type sagaKey struct{}

// ForSaga returns a context for work on behalf of a saga instance. Records taken with it are kept until the instance
// ends, however long that takes, because it may need them again.
func ForSaga(ctx context.Context, instance dedup.ClaimID) context.Context {
	return context.WithValue(ctx, sagaKey{}, instance)
}

// SagaOf returns the instance set by [ForSaga], or zero.
func SagaOf(ctx context.Context) dedup.ClaimID {
	instance, _ := ctx.Value(sagaKey{}).(dedup.ClaimID)
	return instance
}
