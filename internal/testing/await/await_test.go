package await_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
)

func TestUntil_EndsAtAnErrorThatDespiteErrorsOutlasts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		failing := func() (bool, error) { return true, io.EOF }
		require.Equal(t, io.EOF, await.Until(ctx, time.Second, failing))
		require.NoError(t, await.DespiteErrors(ctx, time.Second, func() (bool, error) {
			if time.Now().Equal(began) {
				return failing()
			}
			return true, nil
		}))
		err := await.DespiteErrors(ctx, time.Second, failing)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, io.EOF)
	})
}

// recorder keeps a test's failures, and lets it go on.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Fatal(args ...any)                 { r.failures = append(r.failures, fmt.Sprint(args...)) }
func (r *recorder) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }

func TestAwait_FailsOnlyAfterItsPatience(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, began := &recorder{TB: t}, time.Now()
		await.True(r, time.Minute, time.Second, func() bool { time.Sleep(time.Hour); return true }, "a late look does not count")
		await.True(r, time.Minute, time.Second, func() bool { return false }, "no %s", "fact")
		await.NoError(r, time.Minute, time.Second, func() error { return io.EOF })
		await.Receive(r, time.Minute, make(chan int), "no value")
		require.Equal(t, []string{"no fact", "after 1m0s: EOF", "no value"}, r.failures)
		require.Equal(t, time.Hour+3*time.Minute, time.Since(began))
	})
}
