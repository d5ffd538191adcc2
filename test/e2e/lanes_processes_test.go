package e2e_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/brokers"
	"github.com/oncebox/oncebox/test/brokers/every"
)

// laneWorkerVariable holds a laneWorker as JSON, for a process that is to be one.
const laneWorkerVariable = "ONCEBOX_E2E_LANES"

// laneWorker is what a process is told.
type laneWorker struct {
	Broker, Topic, DSN, Schema string
	Batch                      int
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
	billing, err := newBilling(pool, told.Schema, neverDead)
	if err != nil {
		return err
	}
	broker, err := every.Open(ctx, told.Broker, brokers.Environment())
	if err != nil {
		return err
	}
	sub, err := broker.Subscriber(told.Topic, inLanes(told.Batch))
	if err != nil {
		return err
	}
	return laneRouter(sub, told.Topic, billing, func(msg *message.Message) error {
		order := msg.Metadata.Get("order_id")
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

// spawn starts a worker, which lives until the test ends at the latest.
func (b *laneBed) spawn(batch int) {
	b.t.Helper()
	told, err := json.Marshal(laneWorker{Broker: b.kind.name, Topic: b.topics[0], DSN: b.db.DSN, Schema: b.db.Schema, Batch: batch})
	require.NoError(b.t, err)
	var said strings.Builder
	worker := exec.CommandContext(b.t.Context(), os.Args[0])
	worker.Env = append(os.Environ(), laneWorkerVariable+"="+string(told))
	worker.Stderr, worker.SysProcAttr = &said, daemon.Attributes(nil, syscall.SIGKILL)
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
