package servicestate

import (
	"context"
	"maps"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
)

const processesRecord Record[processes] = NameProcesses

// processes are those whose last commits a new incarnation may lack. One that is not listed has stopped, and the store has all its commits.
//
// Invariant: it is stored in JSON.
type processes struct {
	// Running has the last sign of life of each.
	Running map[string]time.Time `json:"running,omitempty"`
	// Synchronous is [Incarnation].IsSynchronous, as the last of them has seen it.
	Synchronous bool `json:"synchronous,omitempty"`
}

// deadAfter is the silence after which a process is taken off the list.
const deadAfter = 3 * contract.RenewEvery

// SetRunning lists a process, or takes it off the list. now is by the store's clock.
func SetRunning(ctx context.Context, st *roles.Store, on Incarnation, process string, now time.Time, isRunning bool) error {
	_, _, err := processesRecord.Change(ctx, on.Pin(st), func(all *processes) error {
		running := make(map[string]time.Time)
		maps.Copy(running, all.Running)
		maps.DeleteFunc(running, func(id string, seen time.Time) bool { return id == process || now.Sub(seen) > deadAfter })
		if isRunning {
			running[process] = now.UTC()
		}
		*all = processes{running, on.IsSynchronous}
		return nil
	})
	return err
}
