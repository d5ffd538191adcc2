//go:build unix

package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"syscall"
	"time"
)

// cost is processor time, and memory in bytes: the most at once, and all that was allocated, if that is known.
type cost struct{ seconds, peak, allocated float64 }

// work handles an input once.
type work func(ctx context.Context) error

// input is something whose size users choose.
type input struct {
	// row is how its row in docs/limits.md begins, and name what grows.
	row, name string
	usual     int
	// control marks work without oncebox, which is there to compare with.
	control bool
	// of prepares the work for a size.
	of func(size int) work
	// elsewhere is used instead if the work is another process's.
	elsewhere func(ctx context.Context, size int) (cost, error)
}

func (in input) String() string { return in.row + ": " + in.name }

// measure returns the cost at the usual size, and at ten times that. Both are measured in turn, and the least counts,
// since other load only adds.
func (in input) measure(ctx context.Context) (usual, large cost, err error) {
	sizes, rounds, none := []int{in.usual, 10 * in.usual}, 9, cost{math.Inf(1), math.Inf(1), math.Inf(1)}
	if in.elsewhere != nil {
		rounds = 3
	}
	least := [2]cost{none, none}
	for range rounds {
		for i, size := range sizes {
			one, err := in.costAt(ctx, size, 20*time.Millisecond)
			if err != nil {
				return usual, large, err
			}
			least[i] = cost{min(least[i].seconds, one.seconds), min(least[i].peak, one.peak), min(least[i].allocated, one.allocated)}
		}
	}
	for i := 0; i < len(sizes) && in.elsewhere == nil && err == nil; i++ {
		var alone cost
		alone, err = inOwnProcess(ctx, "-input", in.String(), "-size", strconv.Itoa(sizes[i]))
		least[i].peak = alone.peak
	}
	return least[0], least[1], err
}

// inOwnProcess runs this program with arguments that make it print its heapPeak.
func inOwnProcess(ctx context.Context, arguments ...string) (cost, error) {
	self, err := os.Executable()
	if err != nil {
		return cost{}, err
	}
	process := exec.CommandContext(ctx, self, arguments...) //nolint:gosec // it is this program
	process.Env, process.Stderr = append(os.Environ(), "GOGC=100"), os.Stderr
	out, err := process.Output()
	if err != nil {
		return cost{}, fmt.Errorf("%s: %w", arguments[1], err)
	}
	peak, err := strconv.ParseFloat(string(out), 64)
	return cost{seconds: (process.ProcessState.UserTime() + process.ProcessState.SystemTime()).Seconds(), peak: peak}, err
}

// heapPeak is the most memory that the heap and the stacks of this process have had, in bytes.
func heapPeak() uint64 {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return memory.HeapSys + memory.StackSys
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
	return cost{seconds: used.Seconds() / runs, allocated: float64(after.TotalAlloc-before.TotalAlloc) / runs}, nil
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for other arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
