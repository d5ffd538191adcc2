package trouble

import (
	"context"
	"strings"

	natsserver "github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/test/env/natsd"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// nats has its users in its configuration, which it loads again.
type nats struct {
	running *natsd.Server
	port    int
}

func (n *nats) start(_ context.Context, dir string) (func(), error) {
	running, err := natsd.Start(natsd.Config{StoreDir: dir, Port: n.port, User: &natsserver.User{Username: user, Password: password}})
	if err != nil {
		return nil, err
	}
	n.running, n.port = running, running.Port()
	return running.Stop, nil
}

func (n *nats) addresses() (owner, service brokers.Addresses) {
	at := n.running.URL()
	return brokers.Addresses{NATS: at}, brokers.Addresses{NATS: strings.Replace(at, "//", "//"+user+":"+password+"@", 1)}
}

func (n *nats) setPassword(_ context.Context, to string) error {
	return n.running.SetUser(&natsserver.User{Username: user, Password: to})
}

func (n *nats) allow(_ context.Context, topic string, may bool) error {
	changed := &natsserver.User{Username: user, Password: password}
	if !may {
		changed.Permissions = &natsserver.Permissions{Publish: &natsserver.SubjectPermission{Deny: []string{topic}}}
	}
	return n.running.SetUser(changed)
}

func (n *nats) limit(ctx context.Context, topic string, full bool) error {
	conn, err := natsgo.Connect(n.running.URL())
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	stream, err := js.Stream(ctx, topic)
	if err != nil {
		return err
	}
	config := stream.CachedInfo().Config
	config.MaxMsgs = -1
	if full {
		// A limit below what is there removes the oldest, whatever Discard says. So nobody publishes until it is set.
		if err := n.allow(ctx, topic, false); err != nil {
			return err
		}
		there, err := settled(ctx, js, topic)
		if err != nil {
			return err
		}
		config.MaxMsgs, config.Discard = int64(max(there, 1)), jetstream.DiscardNew
	}
	if _, err := js.UpdateStream(ctx, config); err != nil {
		return err
	}
	return n.allow(ctx, topic, true)
}

// settled counts the messages of a stream when it has stored all that it was sent before: one that it refuses waits
// in line behind them.
func settled(ctx context.Context, js jetstream.JetStream, topic string) (uint64, error) {
	_, _ = js.Publish(ctx, topic, nil, jetstream.WithExpectStream("another"))
	stream, err := js.Stream(ctx, topic)
	if err != nil {
		return 0, err
	}
	return stream.CachedInfo().State.Msgs, nil
}
