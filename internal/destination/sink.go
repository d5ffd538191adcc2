package destination

import (
	"context"

	"github.com/oncebox/oncebox/store"
)

// Sink is what a sink knows about where it publishes. A function is nil if it can't tell.
type Sink struct {
	// Name and Refuse are the methods of [Named] and [Refusing].
	Name   func(ctx context.Context) Broker
	Refuse func(message store.Message) error
	// Route says where in the broker a message would go. It calls the program's code.
	Route func(message store.Outgoing) string
	// Answers reports whether this process reaches a working broker.
	Answers func(ctx context.Context) bool
	// Gathers means that it sends the pages of a round together, and one round at a time.
	Gathers bool
}

// Handle is embedded by our sinks and by the relay, under an unexported name. That adds no method to their API.
type Handle struct{ sink *Sink }

// HandleOf returns a handle of its own copy of sink.
func HandleOf(sink Sink) Handle { return Handle{&sink} }

func (h Handle) destinationOfSink() *Sink { return h.sink }

// Behind returns what the handle in a sink or a relay holds, or what its roles tell. It is never nil.
func Behind(sink any) *Sink {
	if held, has := sink.(interface{ destinationOfSink() *Sink }); has && held.destinationOfSink() != nil {
		return held.destinationOfSink()
	}
	found := new(Sink)
	if named, is := sink.(Named); is {
		found.Name = named.Destination
	}
	if refusing, is := sink.(Refusing); is {
		found.Refuse = refusing.Refuse
	}
	return found
}

// Broker returns where the sink publishes, which is zero if it does not tell. It may ask the broker until ctx ends.
func (s *Sink) Broker(ctx context.Context) Broker {
	if s.Name == nil {
		return Broker{}
	}
	return s.Name(ctx)
}

// CallIt adds the program's name for the broker to what the sink says.
func (s *Sink) CallIt(name string) {
	unnamed := *s
	s.Name = func(ctx context.Context) Broker {
		named := unnamed.Broker(ctx)
		named.Name = name
		return named
	}
}

// Refusal returns why the sink could not send a message as it is, or nil.
func (s *Sink) Refusal(message store.Message) error {
	if s.Refuse == nil {
		return nil
	}
	return s.Refuse(message)
}

// Of is [Sink.Broker] of what is [Behind] a sink.
func Of(ctx context.Context, sink any) Broker { return Behind(sink).Broker(ctx) }

// Refuse is [Sink.Refusal] of what is [Behind] a sink.
func Refuse(sink any, message store.Message) error { return Behind(sink).Refusal(message) }
