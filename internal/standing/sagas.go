package standing

import (
	"cmp"
	"slices"
	"time"
)

// Sagas says how sagas depend on a consumer. The zero value means not at all.
type Sagas struct {
	// It takes the Answers to their commands, the Events for which their steps wait, or their Commands.
	Answers  bool `json:"answers,omitempty"`
	Events   bool `json:"events,omitempty"`
	Commands bool `json:"commands,omitempty"`
	// Steps are those that are known to turn back unless it answers in time.
	Steps []Step `json:"steps,omitempty"`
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
	// MostSteps bounds the size of a fact.
	MostSteps = 16
	// stepLasts is how long a step is kept that no process knows of.
	stepLasts = 30 * 24 * time.Hour
)

// Merge returns what a process knows now, with the steps that only others have seen.
func (s Sagas) Merge(stored Sagas, now time.Time) Sagas {
	s.Steps = slices.Clone(s.Steps)
	for i := range s.Steps {
		s.Steps[i].Seen = now
	}
	for _, one := range stored.Steps {
		if len(s.Steps) < MostSteps && now.Sub(one.Seen) < stepLasts && !slices.ContainsFunc(s.Steps, one.IsLike) {
			s.Steps = append(s.Steps, one)
		}
	}
	slices.SortFunc(s.Steps, func(a, b Step) int {
		return cmp.Or(cmp.Compare(a.Timeout, b.Timeout), cmp.Compare(a.Saga, b.Saga), cmp.Compare(a.Name, b.Name))
	})
	return s
}

// IsLike reports whether both are the same step of one saga.
func (s Step) IsLike(other Step) bool { return s.Saga == other.Saga && s.Name == other.Name }

// Held describes the instances whose timeouts wait for a consumer, as one process has seen them.
type Held struct {
	Sagas []string `json:"sagas,omitempty"`
	Count int64    `json:"count,omitempty"`
	// Since is the earliest of their deadlines, and Until the latest.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Deferred means that one of them waits for a deferred message.
	Deferred bool      `json:"deferred,omitempty"`
	Seen     time.Time `json:"seen,omitzero"`
}

// HeldFor is how long an instance counts as held after a runner has last asked. Runners ask every 15 s.
const HeldFor = 40 * time.Second

// IsHolding reports whether timeouts wait for the consumer.
func (f Fact) IsHolding(now time.Time) bool {
	finished, _ := f.HasFinished(f.Held.Since, f.Held.Until)
	return f.Held.Count > 0 && now.Sub(f.Held.Seen) < HeldFor && (f.Held.Deferred || !finished)
}

// HasFinished reports whether the consumer has acked all that has reached its broker between two times. A loss since the first counts
// as unfinished, until it is acknowledged. known is false if the broker does not tell.
func (f Fact) HasFinished(from, until time.Time) (finished, known bool) {
	if f.Loss.Exists() && f.Loss.Since.After(from) {
		return false, true
	}
	return !f.Finished.Before(until), !f.Finished.IsZero() || f.Paused
}
