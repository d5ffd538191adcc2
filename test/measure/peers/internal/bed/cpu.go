package bed

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/metrics"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Moment is a time, and what had been spent by then.
type Moment struct {
	At time.Time
	// Client and Database are the CPU time of this process and of Postgres; Database is 0 when that is elsewhere.
	Client, Database time.Duration
	// Trips counts the round trips of all pools from [Bed.NewTables].
	Trips int64
	// Allocations counts the objects that this process has put on its heap.
	Allocations uint64
}

// Now returns this moment.
func (b *Bed) Now() Moment {
	now := b.momentWith(0)
	now.Database = databaseCPU(b.postmaster)
	return now
}

// Start is Now for the beginning of a short span. What it costs to read the CPU time of Postgres comes before the moment.
func (b *Bed) Start() Moment { return b.momentWith(databaseCPU(b.postmaster)) }

func (b *Bed) momentWith(database time.Duration) Moment {
	return Moment{At: time.Now(), Trips: b.near.Count() + b.far.Count(), Allocations: allocations(), Client: clientCPU(), Database: database}
}

// ProcessCPU is how long another process has computed; 0 when it has ended, or this is not Linux.
func ProcessCPU(id int) time.Duration {
	one, _ := readProcess(fmt.Sprintf("/proc/%d/stat", id))
	return one.own
}

func allocations() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/gc/heap/tiny/allocs:objects"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() + samples[1].Value.Uint64()
}

// clientCPU is how long this process has computed.
func clientCPU() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails for wrong arguments only
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// databaseCPU is how long all processes of a Postgres have computed, by its main one; 0 when that is 0.
func databaseCPU(postmaster int) (total time.Duration) {
	if postmaster == 0 {
		return 0
	}
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // fails for wrong patterns only
	for _, file := range files {
		// One that ends meanwhile is missing here, or counts among its parent's children that have ended.
		switch one, err := readProcess(file); {
		case err != nil:
		case one.id == postmaster:
			total += one.own + one.ended
		case one.parent == postmaster:
			total += one.own
		}
	}
	return total
}

// findPostmaster returns the process whose children the sessions are; 0 when they are not on this machine, or
// this is not Linux.
func findPostmaster(ctx context.Context, pool *pgxpool.Pool) (int, error) {
	var session int
	if err := pool.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&session); err != nil {
		return 0, err
	}
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", session))
	process, _ := readProcess(fmt.Sprintf("/proc/%d/stat", session))
	if string(bytes.TrimSpace(name)) != "postgres" {
		return 0, nil
	}
	return process.parent, nil
}

// process is what is known of one: how long it has computed, and its children that have ended.
type process struct {
	id, parent int
	own, ended time.Duration
}

// readProcess reads fields 1, 4 and 14 to 17 of proc_pid_stat(5), in ticks of 10 ms.
func readProcess(file string) (one process, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return one, err
	}
	name := bytes.LastIndexByte(text, ')') // the second field, which may have spaces
	var skipped string
	_, err = fmt.Sscan(string(text), &one.id)
	if err != nil {
		return one, err
	}
	var ticks [4]time.Duration
	_, err = fmt.Sscan(string(text[name+1:]), &skipped, &one.parent, &skipped, &skipped, &skipped, &skipped, &skipped, &skipped, &skipped, &skipped, &skipped,
		&ticks[0], &ticks[1], &ticks[2], &ticks[3])
	one.own, one.ended = (ticks[0]+ticks[1])*10*time.Millisecond, (ticks[2]+ticks[3])*10*time.Millisecond
	return one, err
}
