package store

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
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

	// SagaLog returns up to limit (1 to 1000) of an instance's latest log entries, oldest first.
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

// ErrSagaMoved means that another caller has changed an instance since it was read.
var ErrSagaMoved = errors.New("instance of a saga was changed by another")

// ErrSagaChangedInside means that a change called ChangeSaga on its own instance, and would overwrite the result.
// Neither change was saved.
var ErrSagaChangedInside = errors.New("instance of a saga was changed inside its own change: return one change for both")

// ErrNoSaga means that there is no instance under an id: it never began, or its retention is over.
var ErrNoSaga = errors.New("no such instance of a saga")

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
	// Reason is the text of the last failure, for operators.
	Reason string
	// CreatedAt, ChangedAt and EndedAt are times of the store's clock; EndedAt is zero before the end.
	CreatedAt, ChangedAt, EndedAt time.Time
	// Namespace is the saga's, for the IDs and keys of its commands; empty if it has none.
	Namespace string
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
