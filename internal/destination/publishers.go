package destination

import (
	"context"
	"strconv"
	"sync"
)

// A router shows a middleware nothing of its handler's publisher but a name, and the publisher nothing but messages. So a consumer finds the
// publisher in a registry, and the publisher a consumer's probe in its context. M is Watermill's message.

// NoPublisher is the name that a router has for a nil publisher.
const NoPublisher = "<nil>"

// Publisher stores the events of a topic in the transaction of ctx.
type Publisher[M any] func(ctx context.Context, topic string, events []M) error

var publishers sync.Map // by name

// Register returns a name under which [PublisherNamed] returns publisher until forget is called. The name is stem, if that is free.
func Register[M any](stem string, publisher Publisher[M]) (name string, forget func()) {
	name = stem
	for number := 2; ; number++ {
		if _, taken := publishers.LoadOrStore(name, publisher); !taken {
			return name, func() { publishers.Delete(name) }
		}
		name = stem + "#" + strconv.Itoa(number)
	}
}

// PublisherNamed returns what was registered under a name, or nil.
func PublisherNamed[M any](name string) Publisher[M] {
	found, _ := publishers.Load(name)
	publisher, _ := found.(Publisher[M])
	return publisher
}

type probeKey struct{}

// AsProbe returns the context of a message that only tries the way to the publisher. That calls arrived instead of storing it.
func AsProbe[M any](ctx context.Context, arrived func(topic string, msg M)) context.Context {
	return context.WithValue(ctx, probeKey{}, arrived)
}

// ProbeOf returns what [AsProbe] has put into ctx, or nil.
func ProbeOf[M any](ctx context.Context) func(topic string, msg M) {
	arrived, _ := ctx.Value(probeKey{}).(func(string, M))
	return arrived
}
