//go:build unix

package main

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"syscall"
	"time"
)

// cost is processor time and memory.
type cost struct{ seconds, bytes float64 }

// work handles an input once.
type work func(ctx context.Context) error

// input is something whose size users choose.
type input struct {
	name  string
	usual int
	// control marks work without oncebox, which is there to compare with.
	control bool
	// of prepares the work for a size.
	of func(size int) work
	// elsewhere is used instead if the work is another process's.
	elsewhere func(ctx context.Context, size int) (cost, error)
}

// rounds is how often both sizes are measured in turn. The least counts, since other load only adds.
const rounds = 9

// measure returns the cost at the usual size, and at ten times that.
func (in input) measure(ctx context.Context) (usual, large cost, _ error) {
	least := [2]cost{{math.Inf(1), math.Inf(1)}, {math.Inf(1), math.Inf(1)}}
	for range rounds {
		for i, size := range []int{in.usual, 10 * in.usual} {
			one, err := in.costAt(ctx, size, 20*time.Millisecond)
			if err != nil {
				return usual, large, err
			}
			least[i] = cost{min(least[i].seconds, one.seconds), min(least[i].bytes, one.bytes)}
		}
	}
	return least[0], least[1], nil
}

// costAt is the mean of the runs that fill a time. The collector rests meanwhile: it would skip the small ones.
func (in input) costAt(ctx context.Context, size int, atLeast time.Duration) (cost, error) {
	if in.elsewhere != nil {
		return in.elsewhere(ctx, size)
	}
	run := in.of(size)
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began, runs := processorTime(), 0.0
	for ; runs == 0 || processorTime()-began < atLeast; runs++ {
		if err := run(ctx); err != nil {
			return cost{}, err
		}
	}
	used := processorTime() - began
	runtime.ReadMemStats(&after)
	return cost{used.Seconds() / runs, float64(after.TotalAlloc-before.TotalAlloc) / runs}, nil
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for other arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
