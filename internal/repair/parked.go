package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// ParkedVerb is what can be done to a parked message of the outbox, by its name in the command.
type ParkedVerb string

// The verbs. Only a dead message can be skipped.
const (
	RetryParked ParkedVerb = "retry"
	SkipParked  ParkedVerb = "skip"
	DropParked  ParkedVerb = "drop"
	EditParked  ParkedVerb = "edit-header"
)

// ChangeParked changes messages that a relay could not publish. The store needs the role Operator.
type ChangeParked struct {
	Order
	Verb ParkedVerb
	// Numbers names messages. AllDead adds the dead ones that are not skipped; the command takes either.
	Numbers []int64
	AllDead bool
	// Expect, unless empty, refuses messages in another state.
	Expect store.ParkedState
	// Set and Unset are the headers for EditParked, for which the command takes one number.
	Set   map[string]string
	Unset []string
}

// ParkedResult is what became of parked messages.
type ParkedResult struct {
	// Changed has the messages as they were before, without their payloads.
	Changed []store.ParkedMessage
	// Refused has the numbers of those that are gone, or in the wrong state.
	Refused []int64
	// Found counts the messages that were there.
	Found int
}

// Arguments implements [Action].
func (a ChangeParked) Arguments() []string {
	line := commandLine{"outbox", string(a.Verb)}
	for _, number := range a.Numbers {
		line = append(line, strconv.FormatInt(number, 10))
	}
	for _, name := range slices.Sorted(maps.Keys(a.Set)) {
		line = line.text("--set", name+"="+a.Set[name])
	}
	return line.text("--unset", strings.Join(a.Unset, ",")).on("--dead", a.AllDead).text("--expect", string(a.Expect))
}

func (a ChangeParked) appliesTo(state store.ParkedState) bool {
	return (a.Verb != SkipParked || state == store.ParkedDead) && (a.Expect == "" || a.Expect == state)
}

// Plan returns what Do would do now.
func (a ChangeParked) Plan(ctx context.Context, st *roles.Store) (plan ParkedResult, err error) {
	if err := needRole(st.Operator); err != nil {
		return plan, err
	}
	var wrongState []int64
	add := func(one store.ParkedMessage) {
		plan.Found++
		one.Payload = nil
		if a.appliesTo(one.State()) {
			plan.Changed = append(plan.Changed, one)
		} else {
			wrongState = append(wrongState, one.Number)
		}
	}
	for _, number := range a.Numbers {
		listed, err := st.Operator.ListParked(ctx, number-1, 1, false)
		switch {
		case err != nil:
			return plan, err
		case len(listed) == 0 || listed[0].Number != number:
			plan.Refused = append(plan.Refused, number)
		default:
			add(listed[0])
		}
	}
	if a.AllDead {
		err = ListParked{Dead: true}.Each(ctx, st, func(one store.ParkedMessage) bool {
			if !one.Released {
				add(one)
			}
			return true
		})
	}
	plan.Refused = append(plan.Refused, wrongState...)
	return plan, err
}

// Do changes the messages one by one. With an error of the store, the result says how far it has come.
func (a ChangeParked) Do(ctx context.Context, st *roles.Store) (ParkedResult, error) {
	plan, err := a.Plan(ctx, st)
	if err != nil {
		return ParkedResult{}, err
	}
	result := ParkedResult{Refused: plan.Refused, Found: plan.Found}
	for _, one := range plan.Changed {
		switch err := a.Step(ctx, st, one.Number); {
		case errors.Is(err, store.ErrNotParked):
			result.Refused = append(result.Refused, one.Number)
		case err != nil:
			return result, err
		default:
			result.Changed = append(result.Changed, one)
		}
	}
	return result, nil
}

// Step changes one message of the plan. It returns [store.ErrNotParked] if that was published or changed meanwhile.
func (a ChangeParked) Step(ctx context.Context, st *roles.Store, number int64) error {
	order := store.Order{Number: number, Who: a.Who, Why: a.Why, Expect: a.Expect}
	switch a.Verb {
	case RetryParked:
		return st.Operator.RetryParked(ctx, order)
	case SkipParked:
		return st.Operator.SkipParked(ctx, order)
	case DropParked:
		return st.Operator.DropParked(ctx, order)
	case EditParked:
		return st.Operator.EditHeaders(ctx, order, a.Set, a.Unset)
	}
	return fmt.Errorf("%q is no verb for parked messages", a.Verb)
}

// ForParked returns what can be done with one or more messages in the same state, each a [ChangeParked].
func ForParked(alike ...store.ParkedMessage) (choices []Advice) {
	action := ChangeParked{Expect: alike[0].State()}
	for _, one := range alike {
		action.Numbers = append(action.Numbers, one.Number)
	}
	add := func(premise Premise, verb ParkedVerb) {
		action.Verb = verb
		if action.appliesTo(action.Expect) {
			choices = append(choices, Advice{premise, action})
		}
	}
	add(IfCauseFixed, RetryParked)
	add(IfGapHarmless, SkipParked)
	add(IfGivenUp, DropParked)
	return choices
}
