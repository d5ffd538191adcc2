package feedback

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Brake slows a subscription down while all its messages fail. Then the fault is not theirs, and they must not use up
// their attempts. A partition that waits for its failing message does that by itself; lanes, deferral and queues don't wait.
//
// The zero Brake is off. It is safe for concurrent use.
type Brake struct {
	failing atomic.Int32 // len(ids)

	mu   sync.Mutex // guards the rest
	ids  [][16]byte // the messages that have failed since the last success
	next [2]time.Time
	// tried has such messages as their subscriber knows them, also those beyond brakeAt.
	tried map[string]bool

	tenants tenants
}

// brakeAt is how many different messages must fail in a row. Even if half of all messages fail, that happens by chance
// once in four billion.
const brakeAt = 32

// What is logged when a brake changes.
const (
	BrakeOn  = "all messages fail: few are tried until one succeeds, so that they keep their attempts"
	BrakeOff = "a message has succeeded: all are tried again"
)

// On reports whether the brake is on.
func (b *Brake) On() bool { return b.failing.Load() >= brakeAt }

// Note takes the outcome of a message's delivery. If that changes the brake, it returns the line to log.
func (b *Brake) Note(id [16]byte, outcome Outcome) (line string) {
	if outcome != Failed && (outcome != Worked || b.failing.Load() == 0) {
		return ""
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	was := b.On()
	if outcome == Worked {
		b.ids, b.next, b.tried = b.ids[:0], [2]time.Time{}, nil
	} else if !was && !slices.Contains(b.ids, id) {
		b.ids = append(b.ids, id)
	}
	b.failing.Store(int32(min(len(b.ids), brakeAt)))
	switch {
	case was == b.On():
		return ""
	case was:
		return BrakeOff
	}
	return BrakeOn
}

// Probe is a kind of delivery that finds out whether the handler works again.
type Probe int

// The probes.
const (
	// New is a message that has not failed yet. One may start in each interval.
	New Probe = iota
	// Retry is one that has. It has fewer attempts left, so one may start in every [RetryEvery] intervals.
	Retry
)

// RetryEvery is the number of intervals between two probes of the kind [Retry].
const RetryEvery = 5

// Ask returns 0 if a delivery may start now, and otherwise how long to wait before asking again. The interval is the
// delay after a message's first failure.
func (b *Brake) Ask(probe Probe, interval time.Duration) time.Duration {
	if !b.On() {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if left := b.next[probe].Sub(now); left > 0 {
		return min(left, interval) // a success may end the wait
	}
	if probe == Retry {
		interval *= RetryEvery
	}
	b.next[probe] = now.Add(interval)
	return 0
}

// Wasted gives back the turn of a probe that has found out nothing, such as a duplicate.
func (b *Brake) Wasted(probe Probe) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next[probe] = time.Time{}
}

// mostTried is what three hours of probes add. Beyond it, some retries count as new once more.
const mostTried = 10_000

// NoteTried takes the ID of a message that has failed.
func (b *Brake) NoteTried(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tried == nil || len(b.tried) >= mostTried {
		b.tried = make(map[string]bool)
	}
	b.tried[id] = true
}

// HasTried reports whether the brake is on, and a message with this ID has failed since the last success.
func (b *Brake) HasTried(id string) bool {
	if !b.On() {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tried[id]
}
