package e2e_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/matrix"
	"github.com/oncebox/oncebox/test/operations/hygiene"
)

// shown is what the tests of this package show on each broker.
var shown matrix.Matrix

// onEachQueue shows a guarantee on every broker, with a topic of orders.
func onEachQueue(t *testing.T, guarantee string, show func(q *queue)) {
	t.Helper()
	shown.OnEachBroker(t, guarantee, func(t *testing.T, name string) { show(openQueue(t, name, brokers.Environment())) })
}

// heard is what is logged while messages come from real brokers. It must hold nothing of them.
var (
	heard   hygiene.Witness
	card    = heard.Secret("payload")
	session = heard.Secret("header")
	log     = slog.New(slog.NewTextHandler(heard.Writer("log"), nil))
)

// run returns the status of the tests.
func run(m *testing.M) int {
	slog.SetDefault(log) // what has no logger of its own
	status := shown.Run(m)
	for _, leak := range heard.Leaks() {
		fmt.Printf("FAIL: a %s is in the %s: %s\n", leak.Kind, leak.Where, leak.Around)
		status = 1
	}
	return status
}

// TestMain turns the binary into a claimant, or a worker with lanes, when it was started as one.
func TestMain(m *testing.M) {
	if told := os.Getenv(laneWorkerVariable); told != "" {
		fmt.Fprintln(os.Stderr, "worker:", workInLanes(context.Background(), told))
		os.Exit(1)
	}
	schema := os.Getenv(claimantVariable)
	if schema == "" {
		os.Exit(run(m))
	}
	if err := claimEverything(context.Background(), schema); err != nil {
		fmt.Fprintln(os.Stderr, "claimant:", err)
		os.Exit(1)
	}
}
