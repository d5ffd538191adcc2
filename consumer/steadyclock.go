package consumer

import "time"

// steadyClock is the process's wall clock without jumps. The store often runs on the same machine, so its
// clock jumps too.
type steadyClock struct {
	since  time.Time     // when the wall and monotonic clocks were read
	gained time.Duration // accepted lead of the wall clock over the monotonic clock
	jumped time.Duration // when a jump was detected, relative to since; 0 for none
}

// believedAfter gives an operator time to notice a wrong clock before a jump is accepted.
const believedAfter = 24 * time.Hour

func (c *steadyClock) now() time.Time {
	read := time.Now()
	return c.judge(read.Round(0), read.Sub(c.since))
}

// judge returns the earlier of the wall and monotonic times until a jump has lasted believedAfter. running
// is the monotonic time elapsed after c.since.
func (c *steadyClock) judge(wall time.Time, running time.Duration) time.Time {
	steady := c.since.Round(0).Add(running + c.gained)
	gained := wall.Sub(steady)
	switch {
	case gained.Abs() < clockSkew:
		c.jumped = 0
	case c.jumped == 0:
		c.jumped = running
	case running-c.jumped > believedAfter:
		c.gained, c.jumped = c.gained+gained, 0
		return wall
	}
	if gained < 0 {
		return wall
	}
	return steady
}
