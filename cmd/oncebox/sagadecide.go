package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// sagaVerb is what can be decided about an instance.
type sagaVerb struct {
	name, short, long string
	of                func(saga.Choices) saga.Choice
	do                func(o *saga.Operator, ctx context.Context, id dedup.ClaimID, who, why string) error
}

var sagaVerbs = []sagaVerb{{
	name: "retry", short: "Retry the current step of parked instances",
	long: "A permanent failure gets a new provider key; an unknown outcome keeps its key.",
	of:   func(c saga.Choices) saga.Choice { return c.Retry }, do: (*saga.Operator).Retry,
}, {
	name: "turn-back", short: "Compensate what parked or running instances have done so far",
	long: "A step that may be in progress is checked first. An instance past its pivot can't be turned back.",
	of:   func(c saga.Choices) saga.Choice { return c.TurnBack }, do: (*saga.Operator).TurnBack,
}, {
	name: "mark-done", short: "Let parked instances continue as if their step, or its compensation, had succeeded",
	long: "Use it after doing the work by hand. The saga's data is not changed.",
	of:   func(c saga.Choices) saga.Choice { return c.MarkDone }, do: (*saga.Operator).MarkDone,
}}

type sagaMove struct {
	Instance string    `json:"instance"`
	From     sagaState `json:"from"`
	To       sagaState `json:"to"`
}

// decideCommand returns a command that applies verb to each instance. One refusal does not stop the others.
func decideCommand(verb sagaVerb) *cobra.Command {
	command := &cobra.Command{
		Use: verb.name + " <instance>...", Short: verb.short, Args: cobra.MinimumNArgs(1),
		Long: verb.short + ".\n\n" + verb.long + "\n\nA runner then continues the instances. The command uses the rules that runners have stored.",
	}
	var revisions []int64
	command.Flags().Int64SliceVar(&revisions, "expect-revision", nil, "refuse instances that have changed: one revision per instance, from 'oncebox saga show'")
	return changes(command, func(ctx context.Context, s *session, o order, args []string) error {
		if len(revisions) > 0 && len(revisions) != len(args) {
			return wrongUse("--expect-revision takes one revision for each instance, joined by commas")
		}
		ids := make([]dedup.ClaimID, len(args))
		for i, arg := range args {
			var err error
			if ids[i], err = sagaNamed(arg); err != nil {
				return err
			}
		}
		operator := saga.NewOperator(s.store)
		moves, rows := []sagaMove{}, table{{"INSTANCE", "FROM", "TO"}}
		var refused []error
		for i, id := range ids {
			choices, err := operator.Choices(ctx, id)
			choice := verb.of(choices)
			if len(revisions) > 0 {
				if operator = operator.Expecting(revisions[i]); choices.Now.Version != revisions[i] {
					choice.Err = store.ErrSagaMoved
				}
			}
			if err == nil && choice.Err != nil {
				err = fmt.Errorf("saga %s: %w", id, choice.Err)
			}
			if err == nil && !o.dry {
				err = verb.do(operator, ctx, id, o.who, o.why)
			}
			if err != nil {
				refused = append(refused, err)
				continue
			}
			move := sagaMove{id.String(), viewOfState(choices.Now.SagaState), viewOfState(choice.State)}
			moves, rows = append(moves, move), append(rows, []any{move.Instance, move.From, move.To})
		}
		return errors.Join(append([]error{s.print(moves, rows)}, refused...)...)
	})
}
