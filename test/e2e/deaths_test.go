package e2e_test

import (
	"context"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
)

// killerAttempts is MaxAttempts of a worker that has a killer.
const killerAttempts = 3

// supervise runs one worker after another until the test ends, and returns a function that counts their deaths.
func (b *laneBed) supervise(told laneWorker) (deaths func() int) {
	var mu sync.Mutex
	var died int
	var last string // what the last worker has printed
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(b.t.Context())
	running.Go(func() {
		for ctx.Err() == nil {
			said, err := child.Output(b.command(ctx, told))
			if last = said; ctx.Err() != nil || !assert.ErrorAs(b.t, err, new(*exec.ExitError)) || !assert.Contains(b.t, said, "panic: out of ink") {
				return
			}
			mu.Lock()
			died++
			mu.Unlock()
		}
	})
	b.t.Cleanup(func() {
		stop()
		if running.Wait(); b.t.Failed() {
			b.t.Logf("%d workers have died, and the last has printed:\n%s", died, last)
		}
	})
	return func() int {
		mu.Lock()
		defer mu.Unlock()
		return died
	}
}

func TestDeaths_AMessageThatKillsItsProcessBecomesADeadLetterAndItsNeighboursAreNotCounted(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		broker string
		told   laneWorker
	}{
		"kafka":           {"kafka", laneWorker{Batch: 1}},
		"kafka, no lanes": {"kafka", laneWorker{Batch: 10, NoLanes: true}},
		"stream":          {"stream", laneWorker{Batch: 10}},
		"nats, no lanes":  {"nats", laneWorker{Batch: 1, NoLanes: true}},
		"quorum":          {"quorum", laneWorker{Batch: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := openLanes(t, laneBrokers[one.broker])
			b.publish(3, accounts("n", 4)...)
			one.told.Killer = "n2/1"
			deaths := b.supervise(one.told)
			b.booked("", b.total-1)
			require.Eventually(t, func() bool { return len(b.letters()) > 0 }, patience, 25*time.Millisecond)

			require.Equal(t, map[string]int{"n2/1: the process has died 3 times": 1},
				b.db.Counts(t, `SELECT (metadata->>'order_id') || ': ' || left(reason, 28), attempts FROM %s`, "dead_letter"))
			require.Equal(t, map[string]int{"exhausted": 1}, b.attempts())
			require.Equal(t, killerAttempts, deaths())
		})
	}
}
