package joined

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGoroutine_IsKnownOnThisGo(t *testing.T) {
	t.Parallel()
	own, other := Goroutine(), make(chan string)
	go func() { other <- Goroutine() }()
	require.Equal(t, own, Goroutine())
	require.NotEqual(t, own, <-other)
}

func TestGoroutine_IsNeverTheSameIfTheStackHasNoNumber(t *testing.T) {
	t.Parallel()
	require.Equal(t, "7", goroutineOf([]byte("goroutine 7 gp=0xc0 [running]:")))
	for _, stack := range []string{"", "thread 7 [running]:", "goroutine [running]:", "goroutine  [", "goroutine 1234"} {
		require.NotEqual(t, goroutineOf([]byte(stack)), goroutineOf([]byte(stack)), stack) //nolint:testifylint // each call differs
	}
}
