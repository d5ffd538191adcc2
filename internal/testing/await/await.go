// Package await waits for a fact, in tests and in the programs that they run. The caller gives its patience and the pause
// between two looks, since both depend on what is asked.
//
// A condition runs in the caller's goroutine, at least once, and is never cut short. Unlike with require.Eventually, it may
// therefore fail the test, and a look that a busy machine has made late still counts.
package await

import (
	"context"
	"errors"
	"testing"
	"time"
)

// Until waits until holds reports true. It gives up at an error, or when ctx ends.
func Until(ctx context.Context, pause time.Duration, holds func() (bool, error)) error {
	for {
		if ok, err := holds(); ok || err != nil {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// DespiteErrors is [Until] for a server that is in trouble: an error means "not yet". When ctx ends, the result includes
// the error of the last look.
func DespiteErrors(ctx context.Context, pause time.Duration, holds func() (bool, error)) error {
	var last error
	err := Until(ctx, pause, func() (ok bool, _ error) {
		ok, last = holds()
		return ok && last == nil, nil
	})
	return errors.Join(err, last)
}

// True waits until holds reports true, or fails the test. The message is formatted only then, so a pointer to a log shows
// its last state.
func True(t testing.TB, patience, pause time.Duration, holds func() bool, format string, args ...any) {
	t.Helper()
	if !poll(patience, pause, holds) {
		t.Fatalf(format, args...)
	}
}

// NoError waits until check returns nil, or fails the test with the last error.
func NoError(t testing.TB, patience, pause time.Duration, check func() error) {
	t.Helper()
	var last error
	if !poll(patience, pause, func() bool { last = check(); return last == nil }) {
		t.Fatalf("after %v: %v", patience, last)
	}
}

// poll takes no context, because a test's context has ended when its cleanups wait.
func poll(patience, pause time.Duration, holds func() bool) bool {
	for began := time.Now(); !holds(); time.Sleep(pause) {
		if time.Since(began) >= patience {
			return false
		}
	}
	return true
}

// Receive returns the next value of a channel, or fails the test with the complaint. A closed channel gives the zero value.
func Receive[T any](t testing.TB, patience time.Duration, from <-chan T, complaint string) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(patience):
		t.Fatal(complaint)
	}
	return value
}
