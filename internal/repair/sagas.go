package repair

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// SagaVerb is what can be decided about a saga instance, by its name in the command.
type SagaVerb string

// The verbs; see the methods of [saga.Operator].
const (
	RetrySaga    SagaVerb = "retry"
	TurnSagaBack SagaVerb = "turn-back"
	MarkStepDone SagaVerb = "mark-done"
)

// Choice returns where the verb would lead.
func (v SagaVerb) Choice(of saga.Choices) saga.Choice {
	switch v {
	case RetrySaga:
		return of.Retry
	case TurnSagaBack:
		return of.TurnBack
	case MarkStepDone:
		return of.MarkDone
	}
	return saga.Choice{Err: fmt.Errorf("%q is no verb for sagas", v)}
}

// DecideSagas applies a verb to instances, which a runner then continues. The store needs the role Sagas.
type DecideSagas struct {
	Order
	Verb      SagaVerb
	Instances []dedup.ClaimID
	// Revisions is empty, or has the Version of each instance as the operator has seen it.
	Revisions []int64
}

// SagaMove is the change of one instance.
type SagaMove struct {
	Instance dedup.ClaimID
	From, To store.SagaState
}

// Arguments implements [Action].
func (a DecideSagas) Arguments() []string {
	line := commandLine{"saga", string(a.Verb)}
	for _, id := range a.Instances {
		line = append(line, id.String())
	}
	var revisions []string
	for _, one := range a.Revisions {
		revisions = append(revisions, strconv.FormatInt(one, 10))
	}
	return line.text("--expect-revision", strings.Join(revisions, ","))
}

// Plan returns what Do would do now.
func (a DecideSagas) Plan(ctx context.Context, st *roles.Store) ([]SagaMove, error) {
	return a.each(ctx, st, a.planStep)
}

// Do returns the moves that it has made, and joins the errors of the other instances.
func (a DecideSagas) Do(ctx context.Context, st *roles.Store) ([]SagaMove, error) {
	return a.each(ctx, st, a.Step)
}

func (a DecideSagas) each(ctx context.Context, st *roles.Store, step func(context.Context, *roles.Store, int) (SagaMove, error)) ([]SagaMove, error) {
	if err := needRole(st.Sagas); err != nil {
		return nil, err
	}
	var moves []SagaMove
	var failures []error
	for i := range a.Instances {
		if move, err := step(ctx, st, i); err != nil {
			failures = append(failures, err)
		} else {
			moves = append(moves, move)
		}
	}
	return moves, errors.Join(failures...)
}

func (a DecideSagas) planStep(ctx context.Context, st *roles.Store, i int) (SagaMove, error) {
	id := a.Instances[i]
	choices, err := saga.NewOperator(st.Sagas).Choices(ctx, id)
	if err != nil {
		return SagaMove{}, err
	}
	choice := a.Verb.Choice(choices)
	if len(a.Revisions) > 0 && choices.Now.Version != a.Revisions[i] {
		choice.Err = store.ErrSagaMoved
	}
	if choice.Err != nil {
		return SagaMove{}, fmt.Errorf("saga %s: %w", id, choice.Err)
	}
	return SagaMove{id, choices.Now.SagaState, choice.State}, nil
}

// Step decides about instance i. Errors are those of [saga.Operator]; see also [IsRefusal].
func (a DecideSagas) Step(ctx context.Context, st *roles.Store, i int) (SagaMove, error) {
	move, err := a.planStep(ctx, st, i)
	if err != nil {
		return move, err
	}
	operator := saga.NewOperator(st.Sagas)
	if len(a.Revisions) > 0 {
		operator = operator.Expecting(a.Revisions[i])
	}
	switch a.Verb {
	case RetrySaga:
		err = operator.Retry(ctx, move.Instance, a.Who, a.Why)
	case TurnSagaBack:
		err = operator.TurnBack(ctx, move.Instance, a.Who, a.Why)
	case MarkStepDone:
		err = operator.MarkDone(ctx, move.Instance, a.Who, a.Why)
	}
	return move, err
}

// ForSagas returns the possible decisions about instances that all have these choices, each a [DecideSagas].
func ForSagas(choices saga.Choices, alike ...store.Saga) (possible []Advice) {
	var action DecideSagas
	for _, one := range alike {
		action.Instances, action.Revisions = append(action.Instances, one.ID), append(action.Revisions, one.Version)
	}
	add := func(premise Premise, verb SagaVerb) {
		action.Verb = verb
		if verb.Choice(choices).Err == nil {
			possible = append(possible, Advice{premise, action})
		}
	}
	add(IfCauseFixed, RetrySaga)
	add(IfGivenUp, TurnSagaBack)
	add(IfBookedByHand, MarkStepDone)
	return possible
}
