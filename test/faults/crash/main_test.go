//go:build failpoint

package crash_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/oncebox/oncebox/test/kit/matrix"
)

// shown is what the tests of this package show on each broker.
var shown matrix.Matrix

// cleanups remove what tests have shared.
var cleanups []func()

// TestMain turns the binary into a worker when it was started as one.
func TestMain(m *testing.M) {
	worker := work
	switch {
	case os.Getenv(payVariable) != "":
		worker = pay
	case os.Getenv(crowdVariable) != "":
		worker = attend
	case os.Getenv(workerVariable) == "":
		status := shown.Run(m)
		for _, cleanup := range cleanups {
			cleanup()
		}
		os.Exit(status)
	}
	if err := worker(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}
