package rules

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// SuspectAfter is how many takes without a change set an instance apart; see [store.SagaWanted].
const SuspectAfter = 2

// Saga is a saga instance with its timer.
type Saga struct {
	store.Saga
	// DueAt is when it can be taken; zero for never.
	DueAt time.Time
	// Timer is the version for which the timer was set. Takes counts the takes since then, and Vain those without a change.
	Timer       int64
	Takes, Vain int
	// Pauses means that it waits for its step's next try.
	Pauses bool
}

// NewSaga returns an instance that is opened now.
func NewSaga(opening store.SagaOpening, now time.Time) Saga {
	one := Saga{DueAt: now, Timer: 1, Saga: store.Saga{
		SagaState: opening.State, ID: opening.ID, Name: opening.Saga.Name, Definition: opening.Definition,
		Key: opening.Key, Fingerprint: opening.Fingerprint, Version: 1, Data: opening.Data, CreatedAt: now, ChangedAt: now,
	}}
	if len(opening.Headers) > 0 {
		one.Headers = opening.Headers
	}
	if one.Status.Ended() {
		one.EndedAt, one.DueAt = now, time.Time{}
	}
	one.Saga = one.Copy()
	return one
}

// Copy returns a deep copy for callers.
func (s *Saga) Copy() store.Saga {
	one := s.Saga
	one.Data, one.Done, one.Headers = bytes.Clone(one.Data), slices.Clone(one.Done), maps.Clone(one.Headers)
	return one
}

// IsDue reports whether a runner may take it.
func (s *Saga) IsDue(now time.Time) bool { return !s.DueAt.IsZero() && !s.DueAt.After(now) }

// Messages returns the claim from which the messages of the next change derive their ids. Version 1 is skipped: the
// unit that opened the instance may have used its ids.
func (s *Saga) Messages() dedup.ClaimID { return dedup.GenerationID(s.ID, int(s.Version)+1) }

// Become applies a valid change, and returns its entry for the log.
func (s *Saga) Become(change store.SagaChange, now time.Time) store.SagaEntry {
	was := s.SagaState
	s.SagaState, s.Definition = change.State, change.Definition
	s.Done, s.Data = slices.Clone(change.State.Done), bytes.Clone(change.Data)
	s.Reason, s.ChangedAt, s.EndedAt = Cut(change.Reason), now, time.Time{}
	s.Version++
	s.Vain, s.Pauses = 0, change.Timer.Set && s.Attempts > 0
	switch {
	case s.Status.Ended():
		s.EndedAt, s.DueAt = now, time.Time{}
	case change.Timer.Remove:
		s.DueAt = time.Time{}
	case change.Timer.Set:
		s.DueAt, s.Timer, s.Takes = now.Add(change.Timer.After), s.Version, 0
	}
	return store.SagaEntry{
		Version: s.Version, At: now, Event: change.Event, Step: was.Step, Undoing: was.Undoing, Attempts: was.Attempts,
		Status: s.Status, Reason: s.Reason, Who: change.Who, Why: change.Why,
	}
}

// Take leases the instance to a runner.
func (s *Saga) Take(lease time.Duration, now time.Time) store.TakenSaga {
	s.DueAt, s.Takes, s.Vain, s.Pauses = now.Add(lease), s.Takes+1, s.Vain+1, false
	return store.TakenSaga{Saga: s.Copy(), TimerVersion: s.Timer, Takes: s.Takes, Vain: s.Vain}
}

// Postpone is [store.Sagas.PostponeSaga]. It reports whether it has changed the instance.
func (s *Saga) Postpone(taken store.TakenSaga, after time.Duration, now time.Time) bool {
	if s.DueAt.IsZero() || s.Timer != taken.TimerVersion || s.Takes != taken.Takes {
		return false
	}
	s.DueAt, s.Takes, s.Vain, s.Pauses = now.Add(after), max(0, s.Takes-1), max(0, s.Vain-1), true
	return true
}

// CheckSagaList checks the arguments of [store.Sagas.ListSagas].
func CheckSagaList(which store.SagaSet, skip, limit int) error {
	switch {
	case which != store.SagasParked && which != store.SagasLive:
		return fmt.Errorf("list sagas: unknown set of %d bytes", len(which))
	case skip < 0:
		return errors.New("list sagas: skip: is negative")
	}
	return CheckLimit("list sagas", limit)
}
