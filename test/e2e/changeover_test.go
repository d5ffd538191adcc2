package e2e_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// A service is taken over from one of Watermill's own adapters while orders come: its processes are
// replaced one after another, and some are killed at the worst moment.

// release is a version of the service: how it reads the topic, and where its messages' stamps are.
type release struct {
	// prepare is done once, before its first process starts. Optional.
	prepare    func(t *testing.T, topic string)
	subscriber func(topic string) (message.Subscriber, error)
	stamp      func(*message.Message) time.Time
}

func (r release) ready(q *queue) {
	q.t.Helper()
	if r.prepare != nil {
		r.prepare(q.t, q.topic)
	}
}

// ownRelease reads the topic as oncebox proposes.
func ownRelease(name string) release {
	return release{subscriber: func(topic string) (message.Subscriber, error) {
		broker, err := brokers.Open(context.Background(), name, brokers.Environment())
		if err != nil {
			return nil, err
		}
		return broker.Subscriber(topic, reading)
	}}
}

// The releases of a service.
const (
	before = "before" // on Watermill's own adapter
	after  = "after"
)

// Moments at which a process stops to move, so that it can be killed there.
const (
	written   = "written"   // before COMMIT
	committed = "committed" // after COMMIT, before the ack
)

// postVariable holds the post of a process of the service, as JSON.
const postVariable = "ONCEBOX_E2E_POST"

// post is what a process of the service is told.
type post struct{ Release, Topic, Schema, DSN, Hold string }

// serve is a process of the service, until it is told to end.
func (p post) serve(releases map[string]release) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	pool, err := pgxpool.New(ctx, p.DSN)
	if err != nil {
		return err
	}
	defer pool.Close()
	running := releases[p.Release]
	billing, err := newBilling(pool, p.Schema, func(config *consumer.Config) { config.Stamp = running.stamp })
	if err != nil {
		return err
	}
	sub, err := running.subscriber(p.Topic)
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	if err != nil {
		return err
	}
	router.AddConsumerHandler("billing", p.Topic, sub, func(msg *message.Message) error {
		if err := insert(msg.Context(), p.Schema, msg.Metadata.Get("order_id")); err != nil {
			return err
		}
		p.hold(written)
		return nil
	}).AddMiddleware(func(next message.HandlerFunc) message.HandlerFunc {
		return func(msg *message.Message) ([]*message.Message, error) {
			sent, err := next(msg)
			if err == nil {
				p.hold(committed)
			}
			return sent, err
		}
	}, billing.Middleware)
	return router.Run(ctx)
}

// hold says that the process has come to its moment, and stays there.
func (p post) hold(moment string) {
	if p.Hold == moment {
		fmt.Println(moment)
		select {}
	}
}

// process is one of the service.
type process struct {
	*child.Process
	held chan struct{} // closed when it stands still
}

func (q *queue) start(release, hold string) *process {
	q.t.Helper()
	directory := q.t.TempDir()
	command := child.Rerun(context.Background(), q.t,
		child.JSON(postVariable, post{release, q.topic, q.db.Schema, q.db.DSN, hold}), "TMPDIR="+directory, embedpg.DSNVariable+"="+q.tables)
	if release == before { // some adapters race or panic when they end, which must not pass for this process's doing
		command.Env, command.Stderr = append(command.Env, "GORACE=log_path="+filepath.Join(directory, "races")), q.t.Output()
	}
	said, err := command.StdoutPipe()
	require.NoError(q.t, err)
	one := &process{held: make(chan struct{})}
	one.Process, err = child.Start(command)
	require.NoError(q.t, err)
	q.t.Cleanup(func() { one.End(syscall.SIGKILL) })
	go func() {
		for lines := bufio.NewScanner(said); lines.Scan(); {
			if lines.Text() == hold {
				close(one.held)
				return
			}
		}
	}()
	return one
}

// publishUntil goes on to publish orders, some of them twice, until fact is closed. It returns all.
func (q *queue) publishUntil(orders []string, fact <-chan struct{}) []string {
	q.t.Helper()
	for deadline := time.After(patience); ; {
		order := fmt.Sprint("order-", len(orders))
		orders = append(orders, order)
		q.publish(order)
		if len(orders)%3 == 0 {
			q.publish(order)
		}
		select {
		case <-fact:
			return orders
		case <-deadline:
			require.Fail(q.t, "the process got no message", "%d orders are published", len(orders))
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// serves makes this process one of the service, if it was started as one, and reports that.
func serves(t *testing.T, releases map[string]release) bool {
	t.Helper()
	told := os.Getenv(postVariable)
	if told != "" {
		var own post
		require.NoError(t, json.Unmarshal([]byte(told), &own))
		require.NoError(t, own.serve(releases))
	}
	return told != ""
}

// changeOver replaces two processes of the old release by two of the new one.
func changeOver(t *testing.T, broker string, old, replacement release) {
	t.Helper()
	if serves(t, map[string]release{before: old, after: replacement}) {
		return
	}
	t.Parallel()
	at := brokers.Environment()
	if broker == brokers.SQL {
		at.Postgres = quietPostgres(t)
	}
	q := openQueue(t, broker, at)
	old.ready(q)
	first := q.start(before, committed)
	var orders []string
	if broker == brokers.SQL { // a stream is with one process at a time, which keeps it
		orders = q.publishUntil(orders, first.held)
	}
	second := q.start(before, "")
	orders = q.publishUntil(orders, first.held)

	replacement.ready(q)
	third := q.start(after, written)
	first.End(syscall.SIGKILL)
	if broker == brokers.SQL {
		second.End(syscall.SIGTERM)
	}
	orders = q.publishUntil(orders, third.held) // it has work while an old process lives

	q.start(after, "")
	third.End(syscall.SIGKILL)
	second.End(syscall.SIGTERM)
	q.publish("last")
	q.settled()
	q.onceEach(append(orders, "last")...)
	require.Empty(t, q.letters())
}

// watermill-redisstream stays: there is a new release all the same.
func TestChangeOver_WithWatermillRedisStream(t *testing.T) {
	changeOver(t, brokers.Redis, ownRelease(brokers.Redis), ownRelease(brokers.Redis))
}
