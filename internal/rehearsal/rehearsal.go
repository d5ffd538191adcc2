// Package rehearsal lets package consumertest take a service apart, so that a test can run its consumers and sagas one move at a time.
package rehearsal

import (
	"context"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Service is what a service that does not run has wired.
type Service struct {
	// Store has the roles that the service's database has.
	Store     any
	Consumers []Consumer
	Sagas     []Saga
	// NewRunner returns a runner of all its sagas. st stands in for the service's store. holds is [handle.Links].Holds, or nil.
	NewRunner func(st saga.Store, holds func(context.Context, handle.Wait) (held, known bool)) (*saga.Runner, error)
	// Within returns the context in which the service runs its parts.
	Within func(context.Context) context.Context
	// KeyOf returns the key of a typed message that the service has published, or "".
	KeyOf func(store.Message) string
}

// Consumer is one of a service, with the handler that it protects.
type Consumer struct {
	Topic   string
	Config  consumer.LeasedConfig
	Leased  bool
	Handler message.HandlerFunc
	// Guards go around Handler, if that takes a saga's commands as plain messages.
	Guards []message.HandlerMiddleware
	// Join takes a *consumer.Leased that was made from Config, and has it answer the commands that its reconciler finds.
	Join func(*consumer.Leased)
}

// Saga is one version of a saga.
type Saga struct {
	Name string
	// Awaits has the name of the consumer for each step that waits for an event.
	Awaits map[string]string
}

// Handle is embedded in oncebox.Service. Through it, [Of] reaches the service, and users see no method for that.
type Handle struct {
	parts func() (Service, error)
	named func(string) (Consumer, error)
}

// HandleOf returns the handle of a service.
func HandleOf(parts func() (Service, error), named func(string) (Consumer, error)) Handle {
	return Handle{parts, named}
}

func (h Handle) rehearsalHandle() Handle { return h }

// Holder is an *oncebox.Service.
type Holder interface{ rehearsalHandle() Handle }

// Of returns the parts of a service. The error lists every mistake that shows without a connection.
func Of(service Holder) (Service, error) { return service.rehearsalHandle().parts() }

// ConsumerOf returns one of the consumers that [Of] returns. Its Horizon is not set, since no broker is asked.
func ConsumerOf(service Holder, name string) (Consumer, error) {
	return service.rehearsalHandle().named(name)
}

// Recorder stands in for a service in a unit test. It travels in the context, since oncebox.Publish and oncebox.Cancel take nothing else.
type Recorder struct {
	Publish func(ctx context.Context, topic string, value any, edits []func(*store.Message)) error
	Cancel  func(store.Delayed) (int, error)
}

type recorderKey struct{}

// In returns a context with the recorder.
func (r Recorder) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, recorderKey{}, r)
}

// RecorderIn returns the recorder of a context, if it has one.
func RecorderIn(ctx context.Context) (r Recorder, has bool) {
	r, has = ctx.Value(recorderKey{}).(Recorder)
	return r, has
}
