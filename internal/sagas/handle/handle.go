// Package handle lets a service reach into the released types of package saga, which embed these. Users see no name for that.
package handle

import (
	"context"
	"reflect"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Facts are what a service and its runner both know about an action.
type Facts struct {
	// Commands means that the action sends a command.
	Commands bool
	// Topic is that of a typed command.
	Topic string
	// Event is set if the action waits for an event.
	Event *Event
	// Performer is the saga.Performer of a leased action.
	Performer any
}

// Event describes the events for which an action waits.
type Event struct {
	// Source is the same in all versions of the saga.
	Source Source
	// Key gets a pointer to an event. It returns the key of its instance, or one without an ID if the event is for none.
	Key func(event reflect.Value) dedup.Key
	// Take copies from an event into the saga's data, to which it gets a pointer.
	Take func(data any, event reflect.Value) error
}

// Source is a consumer, its topic, and a type that it handles.
type Source struct {
	Consumer, Topic string
	Type            reflect.Type
}

// IsLike reports whether both get the same events.
func (s Source) IsLike(other Source) bool { return s.Topic == other.Topic && s.Type == other.Type }

// Action is embedded in saga.Action.
type Action struct{ facts Facts }

func (a *Action) sagaFacts() *Facts { return &a.facts }

// Of returns the facts of a *saga.Action, which the caller may change.
func Of(action interface{ sagaFacts() *Facts }) *Facts { return action.sagaFacts() }

// Links connect a runner with its service.
type Links struct {
	// Deliver gives an event to its instance, in the transaction of ctx. It returns an [EarlyError] if the instance has not
	// reached its step.
	Deliver func(ctx context.Context, from Source, event reflect.Value) error
	// Lateness returns the error that Deliver would return for an event that is too late, and otherwise nil. It only reads.
	Lateness func(ctx context.Context, from Source, event reflect.Value) error
	// OrderingKey returns that of an event, which names its instance and its step, or "".
	OrderingKey func(from Source, event reflect.Value) string
	// Deadlines are those of the typed commands, in the newest version of each saga.
	Deadlines []Deadline
	// Holds is set by the service. It reports whether what a step waits for may have come in time, and is not handled yet. known is
	// false if it can't tell.
	Holds func(ctx context.Context, wait Wait) (held, known bool)
	// Claim is set by the service. It takes a key for the consumer of the event that is being delivered, and reports whether it was free.
	Claim func(ctx context.Context, key dedup.Key) (first bool, err error)
	// Replays is set by the service. It reports whether its broker keeps all answers, outside the store.
	Replays func(ctx context.Context) bool
}

// Deadline describes a step that turns back unless its command is answered in time.
type Deadline struct {
	Saga, Step, Topic string
	Timeout           time.Duration
}

// Wait is that of an instance whose timer has fired.
type Wait struct {
	Saga     string
	Instance dedup.ClaimID
	// Began is when the instance did, and Deadline when its wait ends, by the store's clock. Fired is by that of the process.
	Began, Deadline, Fired time.Time
	// Consumers could bring its event. It is empty if it waits for an answer.
	Consumers []string
	// OrderingKeys are those under which its event or answer may be deferred.
	OrderingKeys []string
}

// Runner is embedded in saga.Runner.
type Runner struct{ links Links }

func (r *Runner) sagaLinks() *Links { return &r.links }

// LinksOf returns those of a *saga.Runner. The caller may change them before it runs.
func LinksOf(runner interface{ sagaLinks() *Links }) *Links { return runner.sagaLinks() }

// EarlyError is the error of an event or an answer that must come again.
type EarlyError struct {
	// After is how long it should wait.
	After time.Duration
	// Newer means that it waits for a process with the version of its instance, and not for its step.
	Newer bool
}

func (e *EarlyError) Error() string {
	if e.Newer {
		return "instance is newer than this process"
	}
	return "its instance has not reached the step that waits for it"
}
