package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// laneWorkerVariable holds a laneWorker as JSON, for a process that is to be one.
const laneWorkerVariable = "ONCEBOX_E2E_LANES"

// laneWorker is what a process is told.
type laneWorker struct {
	Broker, Topic, DSN, Schema string
	Batch                      int
	NoLanes                    bool
	// Defers makes it defer. Without a Killer, each order whose number ends in 2 then fails once in each process.
	Defers bool
	// Killer is an order that ends the process each time, in place of laneFates.
	Killer string
}

// laneFates are the orders at which the first process that has written them gets a signal, before it commits.
var laneFates = map[string]syscall.Signal{"a0/3": syscall.SIGKILL, "a1/9": syscall.SIGSTOP, "a2/15": syscall.SIGKILL}

// workInLanes handles orders until the process is killed.
func workInLanes(ctx context.Context, variable string) error {
	var told laneWorker
	if err := json.Unmarshal([]byte(variable), &told); err != nil {
		return err
	}
	config, err := pgxpool.ParseConfig(told.DSN)
	if err != nil {
		return err
	}
	config.MaxConns = 10 // a lane may have one for its next message, and needs one for its fate
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	billing, err := newBilling(pool, told.Schema, func(config *consumer.Config) {
		if neverDead(config); told.Killer != "" {
			config.MaxAttempts = killerAttempts
		}
		if told.Defers { // its leases are that much longer
			config.HandlerTimeout, config.NackDelay = 5*time.Second, 10*time.Millisecond
		}
	})
	if err != nil {
		return err
	}
	sub, err := told.subscriber(ctx, billing)
	if err != nil {
		return err
	}
	var seen sync.Map
	return laneRouter(sub, told.Topic, billing, func(msg *message.Message) error {
		order := msg.Metadata.Get("order_id")
		if _, again := seen.LoadOrStore(order, true); !again && told.Defers && told.Killer == "" && strings.HasSuffix(order, "2") {
			return errors.New("not yet")
		}
		if order == told.Killer {
			go panic("out of ink")
			<-msg.Context().Done()
		}
		if err := insert(msg.Context(), told.Schema, order); err != nil || laneFates[order] == 0 {
			return err
		}
		met, err := pool.Exec(ctx, `INSERT INTO `+pgx.Identifier{told.Schema, "fate"}.Sanitize()+` VALUES ($1, $2) ON CONFLICT DO NOTHING`, order, os.Getpid())
		if err != nil || met.RowsAffected() == 0 {
			return err
		}
		return syscall.Kill(os.Getpid(), laneFates[order])
	}).Run(ctx)
}

func (w laneWorker) subscriber(ctx context.Context, billing *consumer.Consumer) (message.Subscriber, error) {
	broker, err := brokers.Open(ctx, w.Broker, brokers.Environment())
	if err != nil {
		return nil, err
	}
	with := inLanes(w.Batch)
	if w.NoLanes {
		with.OrderingKey = nil
	}
	sub, err := broker.Subscriber(w.Topic, with)
	if err != nil || !w.Defers {
		return sub, err
	}
	return billing.Defer(sub, consumer.DeferConfig{PollEvery: 100 * time.Millisecond})
}

// command returns the command of a worker on the bed's first topic.
func (b *laneBed) command(ctx context.Context, told laneWorker) *exec.Cmd {
	told.Broker, told.Topic, told.DSN, told.Schema = b.kind.name, b.topics[0], b.db.DSN, b.db.Schema
	worker := child.Self(ctx, child.JSON(laneWorkerVariable, told))
	worker.SysProcAttr = daemon.Attributes(nil, syscall.SIGKILL)
	return worker
}

// spawn starts a worker, which lives until the test ends at the latest.
func (b *laneBed) spawn(batch int) {
	b.t.Helper()
	var said strings.Builder
	worker := b.command(b.t.Context(), laneWorker{Batch: batch, Defers: b.kind.defers})
	worker.Stderr = &said
	require.NoError(b.t, worker.Start())
	b.t.Cleanup(func() {
		assert.ErrorContains(b.t, worker.Wait(), "killed", "%s", &said)
		assert.NotContains(b.t, said.String(), "DATA RACE")
	})
}

// victimOf waits until a process has met its fate at an order.
func (b *laneBed) victimOf(order string) (pid int) {
	b.t.Helper()
	require.EventuallyWithT(b.t, func(t *assert.CollectT) {
		require.NoError(t, b.db.Pool.QueryRow(b.t.Context(), `SELECT pid FROM `+b.in("fate")+` WHERE order_id = $1`, order).Scan(&pid))
	}, patience, 25*time.Millisecond)
	return pid
}

func TestLanes_ThreeProcessesAreKilledAndFrozen(t *testing.T) {
	onEachLaneBroker(t, func(b *laneBed) {
		_, err := b.db.Pool.Exec(b.t.Context(), `CREATE TABLE `+b.in("fate")+` (order_id text PRIMARY KEY, pid int NOT NULL)`)
		require.NoError(b.t, err)
		for _, batch := range []int{1, 10, 1} {
			b.spawn(batch)
		}
		b.publish(6, accounts("a", 8)...)
		b.victimOf("a0/3")
		b.spawn(10)
		b.booked("", b.total)

		b.publish(6, accounts("a", 8)...)
		frozen := b.victimOf("a1/9")
		b.publish(1, accounts("b", 32)...) // on Kafka, some for each partition
		b.booked("b", 32)                  // another has taken over
		require.NoError(b.t, syscall.Kill(frozen, syscall.SIGCONT))

		b.publish(6, accounts("a", 8)...)
		b.victimOf("a2/15")
		b.booked("", b.total)
		b.inOrder()
	})
}
