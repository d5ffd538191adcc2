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
	// Commands means that the action sends a command. Typed means that a service has made it, so that it needs a topic for answers.
	Commands, Typed bool
	// Event is set if the action waits for an event.
	Event *Event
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

// Source is a consumer, and a type that it handles.
type Source struct {
	Consumer string
	Type     reflect.Type
}

// Action is embedded in saga.Action.
type Action struct{ facts Facts }

func (a *Action) sagaFacts() *Facts { return &a.facts }

// Of returns the facts of a *saga.Action, which the caller may change.
func Of(action interface{ sagaFacts() *Facts }) *Facts { return action.sagaFacts() }

// Deliver gives an event to its instance, in the transaction of ctx. It returns an [EarlyError] if the instance has not
// reached its step.
type Deliver func(ctx context.Context, from Source, event reflect.Value) error

// Runner is embedded in saga.Runner.
type Runner struct{ deliver Deliver }

// RunnerOf returns the handle of a runner.
func RunnerOf(deliver Deliver) Runner { return Runner{deliver} }

func (r Runner) sagaEvents() Deliver { return r.deliver }

// Events returns the function by which a *saga.Runner takes events.
func Events(runner interface{ sagaEvents() Deliver }) Deliver { return runner.sagaEvents() }

// EarlyError is the error of an event that must come again.
type EarlyError struct {
	// After is how long it should wait.
	After time.Duration
}

func (*EarlyError) Error() string { return "its instance has not reached the step that waits for it" }
