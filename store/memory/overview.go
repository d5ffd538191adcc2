package memory

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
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
		if one := states[rules.NameOf(letter.Consumer)]; one != nil {
			one.Letters++
			one.LetterAt = rules.Latest(one.LetterAt, letter.LastAt)
		}
	}
	s.countSagas(states, now)
	for _, one := range states {
		for _, count := range []*int64{&one.Processing, &one.Stuck, &one.Unresolved, &one.Letters, &one.Sagas, &one.Due, &one.Parked} {
			*count = min(*count, store.MaxCount)
		}
		view.Consumers = append(view.Consumers, *one)
	}
	rules.SortConsumers(view.Consumers)
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	for _, part := range store.SweepParts() {
		one := s.watched.sweeps[part]
		one.Part = part
		view.Sweeps = append(view.Sweeps, one)
	}
	return view, nil
}

// consumerStates are all consumers, as they have reported.
func (s *Store) consumerStates() map[rules.Name]*store.ConsumerState {
	w := s.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	states := make(map[rules.Name]*store.ConsumerState)
	for name, one := range w.consumers {
		states[name] = new(one.State(w.reports[name]))
	}
	return states
}

// countRecords counts those whose outcome is open. The store is locked.
func (s *Store) countRecords(states map[rules.Name]*store.ConsumerState, now time.Time) {
	for _, one := range s.records {
		if state := states[rules.NameOf(one.Consumer)]; state != nil {
			one.CountIn(state, now)
		}
	}
}

// countSagas counts instances that live, or need an operator. The store is locked.
func (s *Store) countSagas(states map[rules.Name]*store.ConsumerState, now time.Time) {
	for _, one := range s.sagas {
		state := states[rules.Name{Name: one.Name}]
		if state == nil {
			continue
		}
		if !one.DueAt.IsZero() {
			state.Sagas++
			if !one.DueAt.After(now) {
				if state.Due++; state.DueAt.IsZero() || one.DueAt.Before(state.DueAt) {
					state.DueAt = one.DueAt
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
	logged, called := 0, 0
	for _, calls := range s.calls {
		called += len(calls)
	}
	for _, one := range s.sagas {
		logged += len(one.log)
	}
	rows := map[string]int{
		"attempts": len(s.attempts), "claims": len(s.claims), "dead_letters": len(s.letters), "outbox": len(s.outbox.messages),
		"provider_keys": called, "records": len(s.records), "saga_log": logged, "sagas": len(s.sagas),
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		tables = append(tables, store.TableState{Name: name, Rows: int64(rows[name])})
	}
	return tables
}
