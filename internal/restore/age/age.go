// Package age decides whether work may have run before, although its store has no trace of it: a sweep may have deleted that, or a restore
// lost it. A caller collects the [Times] of the work and the [Cutoffs] of its store. Nothing here does I/O, or reads a clock.
package age

import (
	"time"

	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// Skew is how far a broker's clock may be ahead of the store's.
const Skew = time.Minute

// Leeway is the [Skew] that is allowed for under a retention. A very short one allows less, or all work would look old.
func Leeway(retention time.Duration) time.Duration { return min(Skew, retention/2) }

// Times are all that a message or a call shows of its age. Each is zero if it is unknown.
type Times struct {
	// Stamp is when the broker stamped the message, or when the call was first sent.
	Stamp time.Time
	// Replayable means that a replay keeps the Stamp, as NATS and Kafka do. Elsewhere the sender sends again, and the work looks new.
	Replayable bool
	// Since means that the broker has got the message since the restore began, whatever its clock says.
	Since bool
	// Deferred is when the message was put aside for a retry, and Failed when the original of a redriven one became a dead letter.
	Deferred, Failed time.Time
	// Origin is the first cause that its sender has named: in a header of the message, or in the context of the call.
	Origin time.Time
	// Around is the origin in the context of a message. In a batch, it may be that of another message.
	Around time.Time
	// Key is the time in its key.
	Key time.Time
	// Recorded is the earliest time that its own record shows.
	Recorded time.Time
}

// Cutoffs say what a store may lack. A zero time means that it lacks nothing.
type Cutoffs struct {
	// Now is by the clock of the process.
	Now time.Time
	// Retention is for how long claims are kept.
	Retention time.Duration
	// Swept is the time up to which claims may be missing for any reason. Sweeps means that the store keeps such a time.
	Swept  time.Time
	Sweeps bool
	// Distrusted is the time up to which an operator has distrusted the claims of this consumer or saga.
	Distrusted time.Time
	// Restore is the last one of the whole store.
	Restore servicestate.Restore
}

// Kind is why work may have run before.
type Kind int

const (
	// New work has not run before, or its store would know.
	New Kind = iota
	// Swept work is older than the claims that its store has kept.
	Swept
	// Lost work may have run in what a restore has lost.
	Lost
)

// Doubt is the verdict on some work.
type Doubt struct {
	Kind Kind
	// Until is the end of what a restore has lost. Outlived means that Lost work is older than its retention too.
	Until    time.Time
	Outlived bool
}

// Doubt returns the verdict on work whose claim was free, or shows no result.
func (c Cutoffs) Doubt(t Times) Doubt {
	until, swept := c.LostUntil(), c.HasSwept(t)
	switch {
	case c.Restore.Doubts(c.Caused(t)),
		swept && c.Covers(until, t.Stamp),
		!c.dates(t) && isBefore(earliest(t.Recorded, t.Around, t.Key), until):
		oldest := earliest(t.Stamp, t.Origin, t.Around, t.Key)
		return Doubt{Kind: Lost, Until: until, Outlived: isBefore(oldest, c.Now.Add(Leeway(c.Retention)-c.Retention))}
	case swept:
		return Doubt{Kind: Swept}
	}
	return Doubt{}
}

// NeedsDistrusted reports whether that cutoff can change the verdict. If not, nobody has to read it.
func (c Cutoffs) NeedsDistrusted(t Times) bool {
	return !c.dates(t) || c.HasSwept(t) || c.Restore.Doubts(c.Caused(t))
}

// LostUntil returns the time up to which a restore may have lost claims.
func (c Cutoffs) LostUntil() time.Time { return restore.Later(c.Distrusted, c.Restore.Until) }

// HasSwept reports whether the claim of the work may be missing by the store's own cutoff.
func (c Cutoffs) HasSwept(t Times) bool { return c.dates(t) && c.Covers(c.Swept, t.Stamp) }

func (c Cutoffs) dates(t Times) bool { return c.Sweeps && !t.Stamp.IsZero() }

// Covers reports whether a time by another clock may be before a cutoff. A zero time is before each.
func (c Cutoffs) Covers(cutoff, at time.Time) bool {
	return !cutoff.IsZero() && at.Before(cutoff.Add(Leeway(c.Retention)))
}

// Caused returns the earliest time at which the first cause of the work may have come into being. It is zero if the store was never restored.
func (c Cutoffs) Caused(t Times) time.Time {
	if c.Restore.Until.IsZero() {
		return time.Time{}
	}
	stamped, arrived := c.Now, c.Now
	switch {
	case !t.Stamp.IsZero():
		stamped, arrived = t.Stamp, t.Stamp.Add(-Leeway(c.Retention))
	case !t.Deferred.IsZero():
		stamped, arrived = t.Deferred, t.Deferred
	}
	if t.Since {
		arrived = restore.Later(arrived, c.Restore.Until)
	}
	arrived = earliest(arrived, t.Failed)
	if shown := earliest(t.Origin, t.Key); !shown.IsZero() || t.Replayable && !t.Stamp.IsZero() {
		return earliest(arrived, shown)
	}
	return earliest(arrived, c.Restore.Ageless(stamped))
}

// young is less than any restore takes.
const young = 10 * time.Second

// Inherited returns the origin of the sagas, calls and messages that the work starts, or zero. inHeaders means that its messages must name it,
// as they do around a restore.
func (c Cutoffs) Inherited(t Times) (origin time.Time, inHeaders bool) {
	if at := c.Caused(t); !at.IsZero() && (c.Restore.Concerns(at) || t.Since && at.Before(c.Restore.Until.Add(Skew))) {
		return at, true
	}
	if t.Stamp.IsZero() || c.Now.Sub(t.Stamp) < young {
		return time.Time{}, false
	}
	return t.Stamp.Add(-Skew), false
}

// earliest leaves out zero times.
func earliest(all ...time.Time) (first time.Time) {
	for _, at := range all {
		if first.IsZero() || isBefore(at, first) {
			first = at
		}
	}
	return first
}

// isBefore is false for a zero time.
func isBefore(at, limit time.Time) bool { return !at.IsZero() && at.Before(limit) }
