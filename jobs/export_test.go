package jobs

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
)

// KeyOf is the key of the run for a time.
func KeyOf(at time.Time) dedup.Key { return jobrun.Key(at) }

// Next and Before are those of a job's schedule.
func Next(j *Job, t time.Time) time.Time { return j.schedule.next(t) }

func Before(j *Job, t time.Time) time.Time { return j.schedule.latest(t) }

// Hasten makes a job look that often, for tests that move the store's clock.
func Hasten(j *Job, clock, report time.Duration) { j.pace = pace{clock, report} }

// SetClock sets the clock of the job's machine ahead of the right one.
func SetClock(j *Job, ahead time.Duration) {
	j.wall = func() time.Time { return time.Now().Add(ahead) }
}
