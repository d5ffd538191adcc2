package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func sagaCommand() *cobra.Command {
	saga := &cobra.Command{Use: "saga", Short: "Inspect saga instances, and resolve parked ones"}
	saga.AddCommand(listSagasCommand(), showSagaCommand())
	for _, verb := range sagaVerbs {
		saga.AddCommand(decideCommand(verb))
	}
	return saga
}

// sagaState is an instance's status and current step.
type sagaState struct {
	Status  string `json:"status"`
	Step    string `json:"step,omitempty"`
	Undoing bool   `json:"undoing,omitempty"`
}

func viewOfState(state store.SagaState) sagaState {
	return sagaState{Status: string(state.Status), Step: state.Step, Undoing: state.Undoing}
}

// at is the step, with its direction.
func (s sagaState) at() string {
	switch {
	case s.Step == "":
		return "-"
	case s.Undoing:
		return "undo " + s.Step
	}
	return s.Step
}

func (s sagaState) String() string {
	if s.Step == "" {
		return s.Status
	}
	return s.Status + " at " + s.at()
}

type sagaView struct {
	Instance string `json:"instance"`
	Saga     string `json:"saga"`
	Version  int    `json:"version"`
	// Revision grows with each change of the instance; Version is that of its definition.
	Revision int64 `json:"revision"`
	sagaState
	Attempts  int     `json:"attempts"`
	CreatedAt instant `json:"created_at"`
	ChangedAt instant `json:"changed_at"`
	EndedAt   instant `json:"ended_at"`
	Reason    string  `json:"reason,omitempty"`
}

func viewOfSaga(found store.Saga) sagaView {
	return sagaView{
		Instance: found.ID.String(), Saga: found.Name, Version: found.Definition, sagaState: viewOfState(found.SagaState), Attempts: found.Attempts,
		Revision: found.Version, CreatedAt: instant(found.CreatedAt), ChangedAt: instant(found.ChangedAt), EndedAt: instant(found.EndedAt),
	}
}

func listSagasCommand() *cobra.Command {
	var live, reasons bool
	var limit int
	command := &cobra.Command{
		Use: "list [saga]", Short: "List instances that need an operator", Args: cobra.MaximumNArgs(1),
		Long: "List instances that need an operator, for one saga or all. Within a saga, the longest wait comes\n" +
			"first. --live lists the instances that continue automatically, in the order in which they are due.",
	}
	flags := command.Flags()
	flags.Bool("parked", true, "list instances that need an operator")
	flags.BoolVar(&live, "live", false, "list instances that continue, or are rechecked, automatically")
	flags.IntVar(&limit, "limit", 50, "maximum number of instances to list")
	flags.BoolVar(&reasons, "reasons", false, "show the error texts, which may reveal the saga's data")
	command.MarkFlagsMutuallyExclusive("parked", "live")
	return reads(command, func(ctx context.Context, s *session, args []string) error {
		if limit < 1 || limit >= 1000 {
			return wrongUse("--limit is not from 1 to 999")
		}
		which := store.SagasParked
		if live {
			which = store.SagasLive
		}
		names, err := s.sagas(ctx, which, args)
		if err != nil {
			return err
		}
		var found []store.Saga
		for _, name := range names {
			some, err := s.store.ListSagas(ctx, name, which, 0, limit+1)
			if err != nil {
				return err
			}
			found = append(found, some...)
		}
		if len(found) == 0 && len(args) > 0 {
			if err := s.knows(ctx, args[0]); err != nil {
				return err
			}
		}
		if len(found) > limit {
			found = found[:limit]
			s.note("there are more; see --limit")
		}
		views, rows := []sagaView{}, table{{"INSTANCE", "SAGA", "VERSION", "STATUS", "STEP", "ATTEMPTS", "STARTED", "CHANGED"}}
		if reasons {
			rows[0] = append(rows[0], "REASON")
		}
		for _, one := range found {
			view := viewOfSaga(one)
			row := []any{view.Instance, view.Saga, view.Version, view.Status, view.at(), view.Attempts, view.CreatedAt, view.ChangedAt}
			if reasons {
				view.Reason = one.Reason
				row = append(row, view.Reason)
			}
			views, rows = append(views, view), append(rows, row)
		}
		return s.print(views, rows)
	})
}

// sagas returns the name in args, or else the names of all sagas with instances in the given set.
func (s *session) sagas(ctx context.Context, which store.SagaSet, args []string) (names []string, err error) {
	if len(args) > 0 {
		return args, nil
	}
	whole, err := s.store.Overview(ctx)
	for _, one := range whole.Consumers {
		if which == store.SagasParked && one.Parked > 0 || which == store.SagasLive && one.Sagas > 0 {
			names = append(names, one.Name)
		}
	}
	return names, err
}

// sagaNamed parses an instance ID. The error does not echo invalid input, which may be a key.
func sagaNamed(text string) (dedup.ClaimID, error) {
	id, err := dedup.ParseClaimID(text)
	if err != nil {
		return id, wrongUse("an argument is no instance's id, which has the form of a UUID; see `oncebox saga list` and `oncebox saga show --help`")
	}
	return id, nil
}
