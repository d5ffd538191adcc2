//go:build failpoint

package crash_test

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// back is how soon a broker delivers again what a killed worker had in hand.
const back = 2 * time.Second

// patience bounds every wait for a fact.
const patience = 3 * time.Minute

// bed is one topic and one site, for workers that die.
type bed struct {
	t      *testing.T
	ledger ledger
	broker brokers.Broker
	job    job
}

func setup(t *testing.T, name string) *bed {
	t.Helper()
	return setupOn(t, onPostgres(t), name)
}

func setupOn(t *testing.T, on ledger, name string) *bed {
	t.Helper()
	broker, err := brokers.Open(t.Context(), name, brokers.Environment())
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	topic := brokers.Topic(name, "crash_"+on.site().Schema)
	require.NoError(t, broker.Make(t.Context(), topic))
	return &bed{t, on, broker, job{site: on.site(), Broker: name, Topic: topic}}
}

// publish sends an order; each call makes a message of its own.
func (b *bed) publish(order, payload string) {
	b.t.Helper()
	require.NoError(b.t, b.broker.Publish(b.t.Context(), b.job.Topic, brokers.Message{
		Key: order, Headers: map[string]string{"order_id": order}, Payload: []byte(payload),
	}))
}

// start runs a worker that dies at the failpoint; none when it is empty.
func (b *bed) start(failpoint string) *child.Process {
	b.t.Helper()
	worker, err := child.Start(child.Self(context.Background(), child.JSON(workerVariable, b.job), "ONCEBOX_FAILPOINT="+failpoint))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { worker.End(syscall.SIGKILL) })
	return worker
}

// killed waits until the worker has died by SIGKILL. A worker that still acks messages is on its way there, however slow its store is.
func (b *bed) killed(worker *child.Process) {
	b.t.Helper()
	for acked := 0; ; {
		select {
		case <-worker.Done():
			require.True(b.t, child.Killed(worker.Wait()), "the worker ended by %v", worker.Wait())
			return
		case <-time.After(patience):
		}
		done, total, err := b.broker.Progress(b.t.Context(), b.job.Topic)
		if err != nil || done <= acked || done >= total {
			b.t.Fatalf("the worker did not reach its failpoint; %d of %d messages are acked; %v", done, total, err)
		}
		acked = done
	}
}

// drained waits until every message is acked.
func (b *bed) drained() {
	b.t.Helper()
	var done, total int
	var err error
	require.Eventually(b.t, func() bool {
		done, total, err = b.broker.Progress(b.t.Context(), b.job.Topic)
		return err == nil && done >= total
	}, patience, 20*time.Millisecond)
}

// effects counts the rows of each order.
func (b *bed) effects() map[string]int {
	return tally(b.ledger.written(b.t))
}

// letters counts the dead letters of each class.
func (b *bed) letters() map[string]int {
	return b.ledger.letters(b.t)
}

// cases are subtests by name.
type cases map[string]func(t *testing.T)

// together runs all cases at once, however few cores there are. They spend their time waiting for the transaction of a
// killed worker to end.
func (c cases) together(t *testing.T) {
	var running sync.WaitGroup
	for name, run := range c {
		running.Go(func() { t.Run(name, run) })
	}
	running.Wait()
}
