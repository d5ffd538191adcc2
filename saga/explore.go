package saga

import (
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// transition is an edge of the state machine.
type transition struct {
	from, to store.SagaState
	what     event
}

// explore returns every transition that instances of the plan can make, with few attempts.
func (p plan) explore() (found []transition) {
	p = slices.Clone(p)
	for i := range p {
		p[i].Attempts = min(p[i].Attempts, 2)
	}
	seen := make(map[string]bool)
	for next := []store.SagaState{p.begin()}; len(next) > 0; next = next[1:] {
		from := next[0]
		if seen[identity(from)] {
			continue
		}
		seen[identity(from)] = true
		for _, what := range events {
			to, err := p.advance(from, what)
			if err != nil {
				continue
			}
			found = append(found, transition{from, to, what})
			next = append(next, to)
		}
	}
	return found
}

// identity returns a key for a state that ignores generations.
func identity(state store.SagaState) string {
	state.Generation = 0
	state.Done = slices.Clone(state.Done)
	for i := range state.Done {
		state.Done[i].Generation = 0
	}
	return fmt.Sprint(state)
}
