// Package timers shows that something does not wait for a timer, where a test can't set that timer to an hour.
package timers

import (
	"testing"
	"time"
)

// trials is how often a stalled machine may leave the question open.
const trials = 5

// Beat fails the test unless trial returns a duration below timer. What waits for the timer is never that quick, so one
// such trial is proof. A slow trial proves nothing, since the machine may have stalled, and the next one is made. All other
// checks within a trial fail the test at once.
func Beat(t testing.TB, timer time.Duration, trial func() time.Duration) {
	t.Helper()
	var took []time.Duration
	for range trials {
		if took = append(took, trial()); took[len(took)-1] < timer {
			return
		}
	}
	t.Fatalf("it waits for a timer of %v: it took %v", timer, took)
}
