//go:build failpoint

package crash_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

var points = []string{failpoint.Claimed, failpoint.Written, failpoint.BeforeCommit, failpoint.Committed}

// where says it for people.
var where = map[string]string{
	failpoint.Claimed: "after its claim", failpoint.Written: "after its write", failpoint.BeforeCommit: "before COMMIT", failpoint.Committed: "after COMMIT",
}

// orders is how many orders each case has; every third is published twice.
const orders = 12

func TestCrash_EachOrderTakesEffectOnce(t *testing.T) {
	t.Parallel()
	for _, point := range points {
		t.Run(point, func(t *testing.T) {
			shown.OnEachBroker(t, "a worker that is killed "+where[point]+" loses and doubles nothing", func(t *testing.T, name string) {
				killAmongOrders(t, setup(t, name), point)
			})
		})
	}
}

func killAmongOrders(t *testing.T, bed *bed, point string) {
	t.Helper()
	for i := range orders {
		bed.publish(fmt.Sprint("order-", i), "{}")
		if i%3 == 0 {
			bed.publish(fmt.Sprint("order-", i), "{}")
		}
	}
	bed.killed(bed.start(point + ":5"))
	bed.start("")
	bed.drained()

	effects := bed.effects()
	require.Len(t, effects, orders, "lost")
	for order, count := range effects {
		require.Equal(t, 1, count, "doubled: %s", order)
	}
	require.Empty(t, bed.letters())
}

func TestCrash_WhatIsLeft(t *testing.T) {
	t.Parallel()
	for _, point := range points {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			killWithOneOrder(t, setup(t, brokers.NATS), point)
		})
	}
}

func killWithOneOrder(t *testing.T, bed *bed, point string) {
	t.Helper()
	effects := map[string]int{
		failpoint.Claimed:      0,
		failpoint.Written:      0,
		failpoint.BeforeCommit: 0,
		failpoint.Committed:    1,
	}[point]
	bed.publish("order", "{}")
	bed.killed(bed.start(point))
	require.Equal(t, effects, bed.effects()["order"], "right after the kill")

	bed.start("")
	bed.drained()
	require.Equal(t, 1, bed.effects()["order"], "after the redelivery")
}

func TestCrash_FailuresSurvive(t *testing.T) {
	t.Parallel()
	for name, run := range failures {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, setup(t, brokers.NATS))
		})
	}
}

// failures are the cases in which a handler fails and its worker is killed.
var failures = map[string]func(t *testing.T, bed *bed){
	"a permanent failure is buried once although every worker is killed after its write": func(t *testing.T, bed *bed) {
		bed.publish("order", failsForGood)
		bed.killed(bed.start(failpoint.Written))
		bed.killed(bed.start(failpoint.Written))
		bed.start("")
		bed.drained()
		require.Empty(t, bed.effects())
		require.Equal(t, map[string]int{"permanent": 1}, bed.letters())
	},
	"a message buried before the kill is acked and buried no second time": func(t *testing.T, bed *bed) {
		bed.publish("order", failsForGood)
		bed.killed(bed.start(failpoint.Failed))
		require.Equal(t, map[string]int{"permanent": 1}, bed.letters(), "right after the kill")
		bed.start("")
		bed.drained()
		require.Empty(t, bed.effects())
		require.Equal(t, map[string]int{"permanent": 1}, bed.letters())
	},
	"a transient failure counted before the kill stays counted": func(t *testing.T, bed *bed) {
		bed.publish("order", failsFirst)
		bed.killed(bed.start(failpoint.Written + ":2"))
		bed.start("")
		bed.drained()
		require.Equal(t, 1, bed.effects()["order"])
		require.Equal(t, map[string]int{"transient": 1}, bed.ledger.attempts(t), "the killed run is not an attempt")
	},
}
