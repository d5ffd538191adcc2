package memory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Overview returns a summary of the store; see [store.Watched].
func (s *Store) Overview(context.Context) (store.Overview, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	view := store.Overview{Now: now, Tables: s.tables()}
	states := s.consumerStates()
	s.countRecords(states, now)
	for _, letter := range s.letters {
		if one := states[named(letter.Consumer)]; one != nil {
			one.Letters++
			one.LetterAt = latest(one.LetterAt, letter.LastAt)
		}
	}
	s.countSagas(states, now)
	for _, one := range states {
		for _, count := range []*int64{&one.Processing, &one.Stuck, &one.Unresolved, &one.Letters, &one.Sagas, &one.Due, &one.Parked} {
			*count = min(*count, store.MaxCount)
		}
		view.Consumers = append(view.Consumers, *one)
	}
	slices.SortFunc(view.Consumers, func(a, b store.ConsumerState) int {
		if a.Name == b.Name && a.Shadow != b.Shadow {
			return map[bool]int{false: -1, true: 1}[a.Shadow]
		}
		return cmp.Compare(a.Name, b.Name)
	})
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	for _, part := range store.SweepParts() {
		one := s.watched.sweeps[part]
		one.Part = part
		view.Sweeps = append(view.Sweeps, one)
	}
	return view, nil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// consumerStates are all consumers, as they have reported.
func (s *Store) consumerStates() map[consumerName]*store.ConsumerState {
	w := s.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	states := make(map[consumerName]*store.ConsumerState)
	for name, one := range w.consumers {
		at, progress := w.seen(name)
		var behind time.Duration
		for _, one := range w.reports {
			if named(one.Consumer) == name && one.At.After(at.Add(-10*time.Minute)) && !one.Stamp.IsZero() {
				behind = max(behind, one.At.Sub(one.Stamp))
			}
		}
		states[name] = &store.ConsumerState{
			Consumer: one.Consumer, Since: one.since, Forgotten: latest(one.forgotten, one.distrusted), SeenAt: at, Behind: behind, Progress: progress,
		}
	}
	return states
}

// countRecords counts those whose outcome is open. The store is locked.
func (s *Store) countRecords(states map[consumerName]*store.ConsumerState, now time.Time) {
	for _, one := range s.records {
		state := states[named(one.consumer)]
		switch {
		case state == nil:
		case one.Failure == dedup.ClassIndeterminate:
			state.Unresolved++
		case one.Status == dedup.Processing && !one.Released:
			if !one.ended {
				state.Processing++
			}
			if !one.LockedUntil.After(now.Add(-time.Minute)) {
				state.Stuck++
			}
		}
	}
}

// countSagas counts instances that live, or need an operator. The store is locked.
func (s *Store) countSagas(states map[consumerName]*store.ConsumerState, now time.Time) {
	for _, one := range s.sagas {
		state := states[consumerName{name: one.Name}]
		if state == nil {
			continue
		}
		if !one.dueAt.IsZero() {
			state.Sagas++
			if !one.dueAt.After(now) {
				if state.Due++; state.DueAt.IsZero() || one.dueAt.Before(state.DueAt) {
					state.DueAt = one.dueAt
				}
			}
		}
		if one.Status.Parked() {
			state.Parked++
			if state.ParkedAt.IsZero() || one.ChangedAt.Before(state.ParkedAt) {
				state.ParkedAt = one.ChangedAt
			}
		}
	}
}

// tables are what a database would have as tables. The store is locked.
func (s *Store) tables() (tables []store.TableState) {
	logged := 0
	for _, one := range s.sagas {
		logged += len(one.log)
	}
	rows := map[string]int{
		"attempts": len(s.attempts), "claims": len(s.claims), "dead_letters": len(s.letters), "outbox": len(s.outbox.messages),
		"provider_keys": len(s.calls), "records": len(s.records), "saga_log": logged, "sagas": len(s.sagas),
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		tables = append(tables, store.TableState{Name: name, Rows: int64(rows[name])})
	}
	return tables
}
