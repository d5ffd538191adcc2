package servicestate

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
)

// A [Standing] says where one consumer of a service stands in its topic. Its processes ask the broker, also while nothing
// arrives, and store the answer among the contracts. All who need a consumer's progress read that.

const (
	// IdleEvery is how often a process asks the broker about a consumer that has nothing to read.
	IdleEvery = contract.RenewEvery
	// BusyEvery is how often it asks about any other.
	BusyEvery = 15 * time.Second
	// currentFor lets a process miss one look.
	currentFor = 5 * IdleEvery / 2
	// DownAfter is how long a consumer may give no sign of life. Those of several processes can be 90 s apart.
	DownAfter = 100 * time.Second
	// missedAfter is how long a process may not look, and beatWithin how long if it beats. One that has gone silent is listed for missedFor.
	missedAfter, beatWithin, missedFor = IdleEvery + BusyEvery, 35 * time.Second, time.Hour
	// mostReaders bounds the size of a fact.
	mostReaders = 32
)

// Standing is where one consumer stands. Its times are by the store's clock, except a Finished that is a message's timestamp.
//
// Invariant: it is stored in JSON.
type Standing struct {
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
	// At is when the broker was asked.
	At time.Time `json:"at,omitzero"`
	// Finished is the time up to which the consumer has acked its messages, or zero if that is unknown. It is At if it has acked all.
	// Deferred messages and dead letters are acked too.
	Finished time.Time `json:"finished,omitzero"`
	// Unread, Members, Backlog, Filled and Risks are as in [horizon.Standing].
	Unread  *int64          `json:"unread,omitempty"`
	Members *int            `json:"members,omitempty"`
	Backlog horizon.Backlog `json:"backlog,omitzero"`
	Filled  float64         `json:"filled,omitempty"`
	Risks   []string        `json:"risks,omitempty"`
	// Alive is the last sign of life in the consumer's contract. It is zero if a lack of them says nothing, as of a function.
	Alive time.Time `json:"-"`
	// Readers are the processes that have subscribed, the latest last.
	Readers []Reader `json:"readers,omitempty"`
	Paused  bool     `json:"paused,omitempty"`

	// Loss stays until an operator has acknowledged it.
	Loss Loss `json:"loss,omitzero"`
	// Remade means that the consumer has read an earlier topic of this name.
	Remade bool         `json:"remade,omitempty"`
	Mark   horizon.Mark `json:"mark,omitzero"`
	// Incarnation is the [Incarnation.ID] of the store of which the position is true, or empty if that is unknown.
	Incarnation string `json:"incarnation,omitempty"`
	// Reread is zero unless the consumer is to read its last messages again, for a new incarnation. Unchecked is when it last could not.
	Reread    Reread    `json:"reread,omitzero"`
	Unchecked time.Time `json:"unchecked,omitzero"`
	// Sagas says how sagas depend on the consumer, and Held which of their timeouts wait for it.
	Sagas SagaLinks    `json:"sagas,omitzero"`
	Held  HeldTimeouts `json:"held,omitzero"`
}

// Reader is a process of a consumer.
type Reader struct {
	ID   string `json:"id"`
	Host string `json:"host"`
	// Seen is when the broker has last answered it, and Failed when that has last not. Earlier releases leave Began and Failed out.
	Seen   time.Time `json:"seen"`
	Began  time.Time `json:"began,omitzero"`
	Failed time.Time `json:"failed,omitzero"`
	// Finished is set on a queue for which timeouts wait: all messages from before then have left it, and this process has acked its share.
	Finished time.Time `json:"finished,omitzero"`
	// Failures counts the looks since Seen.
	Failures int `json:"failures,omitempty"`
	// Beats means that it looks again within BusyEvery. A process does so for one of its consumers, while others run that too.
	Beats bool `json:"beats,omitempty"`
}

// LacksBroker reports whether the process runs, and its broker has not answered it twice in a row. One look may meet an election.
func (r Reader) LacksBroker(now time.Time) bool {
	return r.Failures > 1 && now.Sub(r.Failed) < missedAfter
}

// Misses reports whether a process has gone silent without stopping, and none has started since that could be its replacement.
func (f Standing) Misses(process Reader, now time.Time) bool {
	silent := min(now.Sub(process.Seen), now.Sub(process.Failed))
	isLate := silent >= missedAfter || process.Beats && process.Failed.IsZero() && silent >= beatWithin
	return !process.Began.IsZero() && isLate && silent < missedFor &&
		!slices.ContainsFunc(f.Readers, func(other Reader) bool { return other.Began.After(process.Seen) })
}

// IsDown reports whether the consumer is known to have no process.
func (f Standing) IsDown(now time.Time) bool {
	return !f.Alive.IsZero() && now.Sub(f.Alive) > DownAfter
}

// Hears takes the time of another sign of life. If that is much later than Alive, the consumer has left its service.
func (f *Standing) Hears(at time.Time) {
	if f.IsDown(at) {
		f.Alive = time.Time{}
	}
}

// Loss is what the broker has deleted unread. The zero value means nothing.
type Loss struct {
	// Since is when the first of it was noticed.
	Since time.Time `json:"since,omitzero"`
	// Count is the most messages that it has cost. If Remade is set, an unknown number comes on top.
	Count  int64 `json:"count,omitempty"`
	Remade bool  `json:"remade,omitempty"`
	// After is the time up to which the consumer had finished its topic before, or zero. Where names the positions of the latest gap.
	After time.Time `json:"after,omitzero"`
	Where string    `json:"where,omitempty"`
}

// IsCurrent reports whether a process keeps the fact up to date. Otherwise it says nothing about later messages.
func (f Standing) IsCurrent(now time.Time) bool { return len(f.Hosts(now)) > 0 }

// IsFresh is [Standing.IsCurrent] without its patience: no look has been missed. Only then does the fact show that a consumer keeps up.
func (f Standing) IsFresh(now time.Time) bool {
	return f.IsCurrent(now) && now.Sub(f.At) < IdleEvery+BusyEvery
}

// Hosts returns that of each process which reads.
func (f Standing) Hosts(now time.Time) (hosts []string) {
	for _, one := range f.Readers {
		if now.Sub(one.Seen) < currentFor && !f.IsDown(now) {
			hosts = append(hosts, one.Host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// UnreadAt returns how many messages are unread, or nil if nobody knows.
func (f Standing) UnreadAt(now time.Time) *int64 {
	if !f.IsCurrent(now) {
		return nil
	}
	return f.Unread
}

// Behind returns the age of the oldest unread message at the time At. known is false if the broker has not told.
func (f Standing) Behind() (age time.Duration, known bool) {
	if f.Finished.IsZero() {
		return 0, false
	}
	return f.At.Sub(f.Finished), true
}

// IsIdle reports whether the broker had nothing for the consumer to read.
func (f Standing) IsIdle() bool { return f.Unread != nil && *f.Unread == 0 }

// HasCaughtUp reports whether the consumer had acked all messages at the time At.
func (f Standing) HasCaughtUp() bool { return f.IsIdle() && !f.Finished.IsZero() }

// HasReplayed reports whether the consumer is known to have finished all from before a restore.
func (f Standing) HasReplayed(restored time.Time) bool {
	return f.At.After(restored) && (f.IsIdle() && !f.Finished.IsZero() || !f.Finished.Before(restored))
}

// Look is one question to the broker, with its answer.
type Look struct {
	horizon.Standing
	// At is from before the question.
	At     time.Time
	Paused bool
	// KeptUp means that the consumer is known to have read its messages as they came, for which the fact is no proof.
	KeptUp bool
}

// Enter updates the fact, and returns the gap that has counted as a loss.
func (f *Standing) Enter(look Look) horizon.Gap {
	gap := look.Gap
	if keptUp := look.KeptUp || f.IsCurrent(look.At) && f.IsIdle(); gap.Doubtful && keptUp && !look.Paused {
		gap = horizon.Gap{}
	}
	if gap.Count > 0 || gap.Remade {
		where := gap.Where
		if !f.Loss.Exists() {
			f.Loss.Since, f.Loss.After = look.At, f.Finished
		} else if where != "" {
			where = "the latest of them: " + where
		}
		f.Loss.Count, f.Loss.Remade, f.Loss.Where = f.Loss.Count+gap.Count, f.Loss.Remade || gap.Remade, where
		f.Remade = f.Remade || gap.Remade
	}
	f.At, f.Paused, f.Finished = look.At, look.Paused, time.Time{}
	f.Unread, f.Members, f.Backlog, f.Filled, f.Risks, f.Mark = look.Unread, look.Members, look.Backlog, look.Filled, look.Risks, look.Mark
	if len(f.Beyond(f.Reread.Acked)) == 0 {
		f.Reread = Reread{}
	}
	switch {
	case f.Unread == nil, look.Rough:
	case f.IsIdle(), look.Oldest.After(look.At): // a producer's clock may be ahead
		f.Finished = look.At
	default:
		f.Finished = look.Oldest.UTC()
	}
	return gap
}

// SetReader enters or removes a process at the time At, and forgets those that have ended.
func (f *Standing) SetReader(process Reader, reads bool) {
	f.Readers = slices.DeleteFunc(slices.Clone(f.Readers), func(one Reader) bool {
		return one.ID == process.ID || f.At.Sub(one.Seen) >= currentFor && f.At.Sub(one.Failed) >= missedAfter && !f.Misses(one, f.At)
	})
	if process.Seen, process.Beats = f.At, process.Beats && len(f.Readers) > 0; reads {
		f.Readers = append(f.Readers[max(len(f.Readers)+1-mostReaders, 0):], process)
	}
}

// Fail notes that the broker has not answered a process.
func (f *Standing) Fail(process Reader, now time.Time) {
	if i := slices.IndexFunc(f.Readers, func(one Reader) bool { return one.ID == process.ID }); i >= 0 {
		f.Readers[i].Failed = now
		f.Readers[i].Failures++
	}
}

// Serves reports whether a process can take the fact in place of a look of its own: another has just asked, and it is listed.
func (f Standing) Serves(process Reader, now time.Time) bool {
	last := len(f.Readers) - 1
	isListed := slices.ContainsFunc(f.Readers, func(one Reader) bool { return one.ID == process.ID && now.Sub(one.Seen) < IdleEvery-BusyEvery })
	return isListed && f.Readers[last].ID != process.ID && now.Sub(f.At).Abs() < BusyEvery
}
