//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const natsSettings = `server_name: %[1]s
listen: %[2]s:4222
lame_duck_duration: 30s
lame_duck_grace_period: 5s
jetstream { store_dir: %[3]q }
cluster { name: rig, listen: %[2]s:6222, routes: [nats://10.77.0.11:6222, nats://10.77.0.12:6222, nats://10.77.0.13:6222] }
`

// natsCluster has a connection to each server, and turns to the next at any failure.
type natsCluster struct {
	clients []jetstream.JetStream
	turn    turn
}

func (*natsCluster) address() string {
	return "nats://10.77.0.11:4222,nats://10.77.0.12:4222,nats://10.77.0.13:4222"
}

func (*natsCluster) start(node string) *process {
	must(os.WriteFile(work(node+".conf"), fmt.Appendf(nil, natsSettings, node, addressOf[node], work(node)), 0o644))
	return start(node, on(node, nil, work("nats-server"), "-c", work(node+".conf")))
}

func (*natsCluster) gently() syscall.Signal { return syscall.SIGUSR2 } // lame duck

func (n *natsCluster) try(use func(context.Context, jetstream.JetStream) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 1500*time.Millisecond)
	defer cancel()
	return n.turn.try(func(i int) error { return use(ctx, n.clients[i]) })
}

func (n *natsCluster) setUp() {
	for _, node := range nodes {
		conn, err := natsgo.Connect("nats://"+addressOf[node]+":4222", natsgo.RetryOnFailedConnect(true), natsgo.MaxReconnects(-1),
			natsgo.ReconnectBufSize(-1), natsgo.PingInterval(2*time.Second), natsgo.IgnoreDiscoveredServers())
		must(err)
		js, err := jetstream.New(conn)
		must(err)
		n.clients = append(n.clients, js)
	}
	for _, topic := range []string{"orders", "invoices"} {
		until(2*time.Minute, func() error {
			return n.try(func(ctx context.Context, js jetstream.JetStream) (err error) {
				_, err = js.CreateStream(ctx, jetstream.StreamConfig{
					Name: topic, Subjects: []string{topic}, Replicas: 3, Discard: jetstream.DiscardNew, MaxAge: 7 * 24 * time.Hour,
				})
				return err
			})
		})
	}
}

func (n *natsCluster) info(topic string) (info *jetstream.StreamInfo, err error) {
	err = n.try(func(ctx context.Context, js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, topic)
		if err == nil {
			info = stream.CachedInfo()
		}
		return err
	})
	return info, err
}

func (n *natsCluster) whole() error {
	for _, topic := range []string{"orders", "invoices"} {
		info, err := n.info(topic)
		if err != nil {
			return err
		}
		for _, replica := range info.Cluster.Replicas {
			if !replica.Current || replica.Offline {
				return errors.New("replicas are missing")
			}
		}
	}
	return nil
}

func (n *natsCluster) describe() (text string) {
	for _, topic := range []string{"orders", "invoices", "refunds"} {
		if info, err := n.info(topic); err == nil {
			text += fmt.Sprintf("%s: %d replicas, leader %s; ", topic, info.Config.Replicas, info.Cluster.Leader)
		}
	}
	return text
}

func (n *natsCluster) nodeOf(role string) (node string, err error) {
	err = n.try(func(ctx context.Context, js jetstream.JetStream) error {
		if role == "group" {
			durable, err := js.Consumer(ctx, "orders", "billing")
			if err == nil {
				node = durable.CachedInfo().Cluster.Leader
			}
			return err
		}
		stream, err := js.Stream(ctx, role)
		if err == nil {
			node = stream.CachedInfo().Cluster.Leader
		}
		return err
	})
	if err == nil && node == "" {
		err = errors.New("no leader")
	}
	return node, err
}

func (n *natsCluster) send(_ context.Context, _ OrderPlaced, body []byte) error {
	return n.try(func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.PublishMsg(ctx, &natsgo.Msg{Subject: "orders", Data: body, Header: natsgo.Header{"name": {"OrderPlaced"}}})
		return err
	})
}

// read asks for each message by its number, and takes the time at which the stream has stored it.
func (n *natsCluster) read(ctx context.Context, see func(body []byte, at time.Time)) {
	for next := uint64(1); ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		_ = n.try(func(ctx context.Context, js jetstream.JetStream) error {
			stream, err := js.Stream(ctx, "invoices")
			for ; err == nil && next <= stream.CachedInfo().State.LastSeq; next++ {
				one, err := stream.GetMsg(ctx, next)
				if err != nil {
					break
				}
				see(one.Data, one.Time)
			}
			return err
		})
	}
}
