package census

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// The states of consumers, deployments and groups.
const (
	Running = "running"
	Stopped = "stopped" // its last sign of life was the end of a process
	Silent  = "silent"  // it has given none lately: it is idle, down or removed
	Paused  = "paused"
	Retired = "retired"
	Ended   = "ended"  // of a deployment
	Former  = "former" // of a group whose consumer has another one now
)

// State returns whether the consumer is paused, running, retired, stopped or silent.
func (c *Consumer) State(now time.Time) string {
	switch last := c.Contract.Last(); {
	case !c.PausedAt.IsZero():
		return Paused
	case c.Runs(now) && !c.Standing.IsDown(now), c.Standing.IsFresh(now): // one of several processes may have stopped
		return Running
	case c.IsRetired():
		return Retired
	case last != nil && last.Stopped && !last.Seen.Before(c.Seen()):
		return Stopped
	}
	return Silent
}

// StateOf returns whether a deployment is running, ended, stopped or silent.
func StateOf(d contract.Deployment, now time.Time) string {
	switch {
	case d.IsUp(now) && now.Sub(d.Seen) <= servicestate.DownAfter:
		return Running
	case !d.Runs():
		return Ended
	case d.Stopped:
		return Stopped
	}
	return Silent
}

// State returns whether the group is retired, paused, running, former or silent.
func (g *Group) State(now time.Time) string {
	switch {
	case g.Retired:
		return Retired
	case slices.ContainsFunc(g.Owners, func(own *Consumer) bool { return !own.PausedAt.IsZero() && own.Uses(g, now) }):
		return Paused
	case g.Runs(now):
		return Running
	case len(g.Owners) > 0 && !slices.ContainsFunc(g.Owners, func(own *Consumer) bool { return own.Uses(g, now) }):
		return Former
	}
	return Silent
}
