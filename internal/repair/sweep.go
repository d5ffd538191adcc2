package repair

import (
	"time"

	"github.com/oncebox/oncebox/store"
)

// Sweep deletes what is past its retention, once. Its durations are those of consumer.SweeperConfig. Zero is the command's
// default, and a negative one stands for the flag's value 0.
type Sweep struct {
	Outage, Tombstones, Budget         time.Duration
	Published, Letters, Audit, Streams time.Duration
	// Progress is told after each batch how many rows were removed in all parts. Optional.
	Progress func(at store.SweepPart, removed int64)
}

// Arguments implements [Action].
func (a Sweep) Arguments() []string {
	return commandLine{"sweep"}.duration("--outage", a.Outage).duration("--tombstones", a.Tombstones).duration("--budget", a.Budget).
		duration("--published", a.Published).duration("--letters", a.Letters).duration("--audit", a.Audit).duration("--streams", a.Streams)
}

// ShowSweeps finds when each part was swept last, and for whom the clean-up waits.
type ShowSweeps struct{}

// Arguments implements [Action].
func (ShowSweeps) Arguments() []string { return []string{"sweep", "status"} }
