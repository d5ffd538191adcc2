package servicestate

import (
	"cmp"
	"slices"
	"time"
)

// SagaLinks says how sagas depend on a consumer. The zero value means not at all.
type SagaLinks struct {
	// It takes the Answers to their commands, the Events for which their steps wait, or their Commands.
	Answers  bool `json:"answers,omitempty"`
	Events   bool `json:"events,omitempty"`
	Commands bool `json:"commands,omitempty"`
	// Steps are those that are known to turn back unless it answers in time.
	Steps []Step `json:"steps,omitempty"`
	// Feeds are the events that it is known to publish, and for which a step may wait.
	Feeds []Feed `json:"feeds,omitempty"`
}

// Feed is a type of event on a topic.
type Feed struct {
	Topic string `json:"topic"`
	Type  string `json:"type,omitempty"`
	// Awaited means that a saga of the same service waits for it. Otherwise that service only takes the commands of one.
	Awaited bool `json:"awaited,omitempty"`
	// Seen is when a process last knew of it.
	Seen time.Time `json:"seen"`
}

// Step is one that sends a command.
type Step struct {
	Saga    string        `json:"saga"`
	Name    string        `json:"name"`
	Timeout time.Duration `json:"timeout"`
	// Seen is when a process last knew of it.
	Seen time.Time `json:"seen"`
}

const (
	// mostLinks bounds the steps and the feeds of a fact.
	mostLinks = 16
	// linkLasts is how long one is kept that no process knows of.
	linkLasts = 30 * 24 * time.Hour
)

// link is a step or a feed.
type link[T any] interface {
	name() [2]string
	seen() time.Time
	seenAt(now time.Time) T
}

func (s Step) name() [2]string           { return [2]string{s.Saga, s.Name} }
func (s Step) seen() time.Time           { return s.Seen }
func (s Step) seenAt(now time.Time) Step { s.Seen = now; return s }
func (f Feed) name() [2]string           { return [2]string{f.Topic, f.Type} }
func (f Feed) seen() time.Time           { return f.Seen }
func (f Feed) seenAt(now time.Time) Feed { f.Seen = now; return f }

// WithLink adds a step or a feed to a list, or replaces the one of its name. A full list stays as it is.
func WithLink[T link[T]](all []T, one T) []T {
	if i := slices.IndexFunc(all, func(other T) bool { return other.name() == one.name() }); i >= 0 {
		all[i] = one
	} else if len(all) < mostLinks {
		all = append(all, one)
	}
	return all
}

// Merge returns a copy of what a process knows now, with what only others have seen.
func (s SagaLinks) Merge(stored SagaLinks, now time.Time) SagaLinks {
	s.Steps, s.Feeds = merge(s.Steps, stored.Steps, now), merge(s.Feeds, stored.Feeds, now)
	slices.SortStableFunc(s.Steps, func(a, b Step) int { return cmp.Compare(a.Timeout, b.Timeout) })
	return s
}

func merge[T link[T]](own, stored []T, now time.Time) []T {
	all := slices.DeleteFunc(slices.Clone(stored), func(one T) bool { return now.Sub(one.seen()) >= linkLasts })
	for _, one := range own {
		all = WithLink(all, one.seenAt(now))
	}
	return all
}

// IsFeeding reports whether a saga of the consumer's service waits for what it publishes to a topic.
func (s SagaLinks) IsFeeding(topic string) bool {
	return slices.ContainsFunc(s.Feeds, func(one Feed) bool { return one.Awaited && one.Topic == topic })
}

// HoldCause is why timeouts wait for a consumer, although it may have finished its topic. The zero value means that it has not.
type HoldCause string

// The causes.
const (
	InDeferral HoldCause = "deferral"
	InLetter   HoldCause = "letter"
	InOutbox   HoldCause = "outbox"
)

// HeldTimeouts describes the instances whose timeouts wait for a consumer, as one process has seen them.
type HeldTimeouts struct {
	Sagas []string `json:"sagas,omitempty"`
	Count int64    `json:"count,omitempty"`
	// Since is the earliest of their deadlines, and Until the latest.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Cause is that of one of them.
	Cause HoldCause `json:"cause,omitempty"`
	Seen  time.Time `json:"seen,omitzero"`
}

// HeldFor is how long an instance counts as held after a runner has last asked. Runners ask every 15 s.
const HeldFor = 40 * time.Second

// IsHolding reports whether timeouts wait for the consumer.
func (f Standing) IsHolding(now time.Time) bool {
	finished, _ := f.HasFinished(f.Held.Since, f.Held.Until)
	return f.Held.Count > 0 && now.Sub(f.Held.Seen) < HeldFor && (f.Held.Cause != "" || !finished)
}

// HasFinished reports whether the consumer has acked all that has reached its broker between two times. A loss since the first counts
// as unfinished, until it is acknowledged. known is false if the broker does not tell.
func (f Standing) HasFinished(from, until time.Time) (finished, known bool) {
	if f.Loss.Exists() && f.Loss.Since.After(from) {
		return false, true
	}
	upTo := f.Finished
	for _, one := range f.Readers {
		if !one.Finished.IsZero() && f.At.Sub(one.Seen) < missedAfter && (upTo.IsZero() || one.Finished.Before(upTo)) {
			upTo = one.Finished
		}
	}
	return !upTo.Before(until), !upTo.IsZero() || f.Paused
}
