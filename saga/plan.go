package saga

import (
	"slices"

	"github.com/oncebox/oncebox/store"
)

// kind says where an action takes effect, and so what is known after a failure.
type kind string

const (
	// local: in the instance's transaction. A failure rolls it back.
	local kind = "local"
	// leased: outside the database. Its outcome can be queried.
	leased kind = "leased"
	// commanded: in another service, which sends an answer.
	commanded kind = "commanded"
)

// rule is what [plan.advance] must know of a step. It is stored in JSON, for an [Operator].
type rule struct {
	Name     string `json:"name"`
	Kind     kind   `json:"kind"`
	Undo     kind   `json:"undo,omitempty"`     // empty when there is no compensation
	Pivot    bool   `json:"pivot,omitempty"`    // nothing is compensated once it is done
	Harmless bool   `json:"harmless,omitempty"` // its effect need not be undone
	Attempts int    `json:"attempts"`           // runs that may fail
	// Event means that the step sends no command, and takes an event for its answer. Given means that it is done from the start.
	// These are no kinds of their own, so that the command of an earlier release can still decide about instances.
	Event bool `json:"event,omitempty"`
	Given bool `json:"given,omitempty"`
}

// rolledBack is the name of the given step, whose compensation is [Definition].RolledBack.
const rolledBack = "rolled-back"

// plan is the rules of a definition's steps, in order.
type plan []rule

func (p plan) index(name string) int {
	return slices.IndexFunc(p, func(r rule) bool { return r.Name == name })
}

// committed reports whether the instance has passed a pivot: from there it only goes forward.
func (p plan) committed(state store.SagaState) bool {
	return slices.ContainsFunc(state.Done, func(done store.DoneStep) bool {
		return !done.InDoubt && p[p.index(done.Name)].Pivot
	})
}

// persistence multiplies a step's attempts when the saga can't turn back, since exhausting them needs an operator.
const persistence = 3

// allowed is how many runs of the step may fail.
func (p plan) allowed(state store.SagaState) int {
	attempts := p[p.index(state.Step)].Attempts
	if state.Undoing || p.committed(state) {
		return attempts * persistence
	}
	return attempts
}

// begin returns the initial state.
func (p plan) begin() store.SagaState { return p.forward(p.withGiven(nil)) }

// withGiven returns the completed steps with the given one in front. An instance of an earlier version may lack it.
func (p plan) withGiven(done []store.DoneStep) []store.DoneStep {
	if len(p) == 0 || !p[0].Given || len(done) > 0 && done[0].Name == p[0].Name {
		return done
	}
	return append([]store.DoneStep{{Name: p[0].Name, Generation: 1}}, done...)
}

// hasTurnedBack reports whether an instance will run no further step. One whose pivot is in doubt still may.
func (p plan) hasTurnedBack(state store.SagaState) bool {
	return state.Status == store.SagaRolledBack || state.Undoing && (!inDoubt(state) || !p[p.index(state.Step)].Pivot)
}

// awaitsEvent reports whether the instance's next action is to wait for an event.
func (p plan) awaitsEvent(state store.SagaState) bool {
	return !state.Undoing && p[p.index(state.Step)].Event
}

// forward returns the state at the first step that is not done.
func (p plan) forward(done []store.DoneStep) store.SagaState {
	if len(done) == len(p) {
		return store.SagaState{Status: store.SagaCompleted, Done: done}
	}
	return store.SagaState{Status: store.SagaRunning, Step: p[len(done)].Name, Generation: 1, Done: done}
}

// back returns the state at the last step that needs compensation or is in doubt.
//
// Invariant: a step in doubt is never skipped, even without a compensation: its action may still take effect.
func (p plan) back(done []store.DoneStep) store.SagaState {
	for len(done) > 0 {
		last := done[len(done)-1]
		if last.InDoubt || p[p.index(last.Name)].Undo != "" {
			return store.SagaState{Status: store.SagaCompensating, Undoing: true, Step: last.Name, Generation: 1, Done: done}
		}
		done = done[:len(done)-1]
	}
	return store.SagaState{Status: store.SagaRolledBack}
}

// inDoubt reports whether the step being compensated has an unknown outcome, which must be determined first.
func inDoubt(state store.SagaState) bool {
	return state.Undoing && len(state.Done) > 0 && state.Done[len(state.Done)-1].InDoubt
}
