package trouble

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// user is who services log in as at a broker, by password.
const user, password = "service", "right"

// server is what differs between brokers.
type server interface {
	// start starts it where it was before, with the data in dir, and returns how to kill it.
	start(ctx context.Context, dir string) (kill func(), err error)
	// addresses are those of who may do everything, and of the services.
	addresses() (owner, service brokers.Addresses)
	// setPassword sets that of the services. Connections that are open have to log in again.
	setPassword(ctx context.Context, to string) error
	// allow gives the services the right to publish to a topic, or takes it away. They have all others.
	allow(ctx context.Context, topic string, may bool) error
	// limit has a topic refuse new messages, or take them again.
	limit(ctx context.Context, topic string, full bool) error
}

// Broker is a server of one's own, which may die. It suffers one trouble at a time.
type Broker struct {
	// Owner is the address of who may do everything, and Service that of the services. Both stay when it is started again.
	Owner, Service brokers.Addresses

	server    server
	name, dir string
	kill      func()
}

// StartBroker starts a server by its name.
func StartBroker(ctx context.Context, name string) (_ *Broker, err error) {
	b := &Broker{name: name, server: map[string]server{brokers.Kafka: new(kafka), brokers.NATS: new(nats), brokers.RabbitMQ: new(rabbitMQ)}[name]}
	if b.server == nil {
		return nil, fmt.Errorf("start broker: there is none called %q", name)
	}
	if b.dir, err = os.MkdirTemp("", "oncebox-trouble-"+name+"-"); err != nil {
		return nil, err
	}
	if b.kill, err = b.server.start(ctx, b.dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(b.dir))
	}
	b.Owner, b.Service = b.server.addresses()
	if err := errors.Join(b.server.setPassword(ctx, password), b.server.allow(ctx, "any", true)); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// Close kills the server and removes its data.
func (b *Broker) Close() error {
	b.kill()
	return os.RemoveAll(b.dir)
}

// Read returns the payloads of a topic to which nobody publishes any more, and may empty it. RabbitMQ can't tell what
// comes again, so there a consumer reads them, which does by their ids.
func (b *Broker) Read(ctx context.Context, topic string) ([][]byte, error) {
	if queues, is := b.server.(*rabbitMQ); is {
		return queues.consume(ctx, topic)
	}
	broker, err := brokers.Open(ctx, b.name, b.Owner)
	if err != nil {
		return nil, err
	}
	defer broker.Close()
	return broker.Read(ctx, topic)
}

// switched is trouble that is switched on, and off again.
func switched(set func(ctx context.Context, on bool) error) Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		return func(ctx context.Context) error { return set(ctx, false) }, set(ctx, true)
	}
}

// Dies is a server that is killed, and started again at the end. NATS, which runs in this process, is stopped.
func (b *Broker) Dies() Trouble {
	return switched(func(ctx context.Context, dead bool) error {
		if dead {
			b.kill()
			b.kill = func() {}
			return nil
		}
		kill, err := b.server.start(ctx, b.dir)
		if err == nil {
			b.kill = kill
		}
		return err
	})
}

// IsFull is a topic that refuses new messages. Kafka has no such topics.
func (b *Broker) IsFull(topic string) Trouble {
	return switched(func(ctx context.Context, full bool) error { return b.server.limit(ctx, topic, full) })
}

// Forbids is a topic to which the services may not publish for a while.
func (b *Broker) Forbids(topic string) Trouble {
	return switched(func(ctx context.Context, forbidden bool) error { return b.server.allow(ctx, topic, !forbidden) })
}

// ChangesThePassword is a server that has another password than the services for a while.
func (b *Broker) ChangesThePassword() Trouble {
	return switched(func(ctx context.Context, changed bool) error {
		if changed {
			return b.server.setPassword(ctx, "changed")
		}
		return b.server.setPassword(ctx, password)
	})
}
