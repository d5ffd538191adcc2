package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// SagaCommand returns `oncebox saga`.
func SagaCommand() *cobra.Command {
	saga := &cobra.Command{Use: "saga", Short: "Look into sagas, and decide about parked ones"}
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
	Attempts  int         `json:"attempts"`
	CreatedAt cli.Instant `json:"created_at"`
	ChangedAt cli.Instant `json:"changed_at"`
	EndedAt   cli.Instant `json:"ended_at"`
	Reason    string      `json:"reason,omitempty"`
}

func viewOfSaga(found store.Saga) sagaView {
	return sagaView{
		Instance: found.ID.String(), Saga: found.Name, Version: found.Definition, sagaState: viewOfState(found.SagaState), Attempts: found.Attempts,
		Revision: found.Version, CreatedAt: cli.Instant(found.CreatedAt), ChangedAt: cli.Instant(found.ChangedAt), EndedAt: cli.Instant(found.EndedAt),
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
	flags.BoolVar(&reasons, "reasons", false, "show the errors, with their data masked")
	command.MarkFlagsMutuallyExclusive("parked", "live")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st cli.WatchedSagas, args []string) error {
		if limit < 1 || limit >= 1000 {
			return cli.WrongUse("--limit is not from 1 to 999")
		}
		which := store.SagasParked
		if live {
			which = store.SagasLive
		}
		names, err := sagaNames(ctx, st, which, args)
		if err != nil {
			return err
		}
		var found []store.Saga
		for _, name := range names {
			some, err := st.ListSagas(ctx, name, which, 0, limit+1)
			if err != nil {
				return err
			}
			found = append(found, some...)
		}
		if len(found) == 0 && len(args) > 0 {
			if err := s.Knows(ctx, args[0]); err != nil {
				return err
			}
		}
		if !live {
			defer noteRestoredSagas(ctx, s)
		}
		if len(found) > limit {
			found = found[:limit]
			s.Note("there are more; see --limit")
		}
		views, rows := []sagaView{}, cli.Table{{"INSTANCE", "SAGA", "VERSION", "STATUS", "STEP", "ATTEMPTS", "STARTED", "CHANGED"}}
		if reasons {
			rows[0] = append(rows[0], "REASON")
		}
		for _, one := range found {
			view := viewOfSaga(one)
			row := []any{view.Instance, view.Saga, view.Version, view.Status, view.at(), view.Attempts, view.CreatedAt, view.ChangedAt}
			if reasons {
				view.Reason = shownReason(s, one.Reason, false, string(one.Data))
				row = append(row, view.Reason)
			}
			views, rows = append(views, view), append(rows, row)
		}
		return s.Print(views, rows)
	})
}

// sagaNames returns the name in args, or else the names of all sagas with instances in the given set.
func sagaNames(ctx context.Context, st store.Watched, which store.SagaSet, args []string) (names []string, err error) {
	if len(args) > 0 {
		return args, nil
	}
	whole, err := st.Overview(ctx)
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
		return id, cli.WrongUse("an argument is not the id of a saga instance, which is a UUID; see `oncebox saga list` and `oncebox saga show --help`")
	}
	return id, nil
}

type sagaEntry struct {
	At       cli.Instant `json:"at"`
	Event    string      `json:"event"`
	Step     string      `json:"step"`
	Undoing  bool        `json:"undoing,omitempty"`
	Attempts int         `json:"attempts"`
	Status   string      `json:"status"`
	Reason   string      `json:"reason,omitempty"`
	Who      string      `json:"who,omitempty"`
	Why      string      `json:"why,omitempty"`
}

// sagaChoice is the result that a command would have.
type sagaChoice struct {
	Command string     `json:"command"`
	To      *sagaState `json:"to,omitempty"`
	Refused string     `json:"refused,omitempty"`
}

func showSagaCommand() *cobra.Command {
	var name, scope string
	var data bool
	var entries int
	command := &cobra.Command{
		Use: "show [instance]", Short: "Show an instance's status, its history and the possible decisions", Args: oneSaga,
		Long: "Show an instance's status, its history and the possible decisions.\n\n" +
			"Pass the instance id, as shown in logs, or send the key that started it on standard input:\n" +
			"  printf %s 'order-1' | oncebox saga show --saga checkout\n\n" +
			"The saga's data may include personal data, and is shown only with --data.",
	}
	flags := command.Flags()
	flags.StringVar(&name, "saga", "", "name of the key's saga")
	flags.StringVar(&scope, "scope", dedup.Global, "scope of the key")
	flags.IntVar(&entries, "log", 50, "number of latest log entries to show, from 1 to 1000")
	flags.BoolVar(&data, "data", false, "show the saga's data, too")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Sagas, args []string) error {
		id, err := sagaOr(command, args, name, scope)
		if err != nil {
			return err
		}
		choices, err := saga.NewOperator(st).Choices(ctx, id)
		if err != nil && choices.Now.ID.IsZero() {
			return err
		}
		log, logErr := st.SagaLog(ctx, id, entries)
		if logErr != nil {
			return logErr
		}
		if data {
			if err := noteReveal(ctx, s, store.Reveal{Consumer: choices.Now.Name, ClaimID: id, Why: "saga show --data"}); err != nil {
				return err
			}
		}
		return printSaga(s, choices, err, log, data)
	})
}

func oneSaga(command *cobra.Command, args []string) error {
	if len(args) > 1 {
		return cli.WrongUse("takes one instance's id, or a key on standard input; see `%s --help`", command.CommandPath())
	}
	return nil
}

// sagaOr is the instance that is named by its id, or else by its key on standard input.
func sagaOr(command *cobra.Command, args []string, name, scope string) (dedup.ClaimID, error) {
	switch {
	case len(args) > 0:
		return sagaNamed(args[0])
	case name == "":
		return dedup.ClaimID{}, cli.WrongUse("neither an instance nor --saga with a key on standard input is given; see `%s --help`", command.CommandPath())
	}
	key, err := cli.ReadKey(command, scope, "")
	if err != nil {
		return dedup.ClaimID{}, err
	}
	return dedup.NewSagaID(name, key)
}

// printSaga prints an instance. unknown is why the possible decisions could not be determined.
func printSaga(s *cli.Session, choices saga.Choices, unknown error, log []store.SagaEntry, data bool) error {
	now := choices.Now
	view := struct {
		sagaView
		Done    []string        `json:"done"`
		Log     []sagaEntry     `json:"log"`
		Choices []sagaChoice    `json:"choices"`
		Data    json.RawMessage `json:"data,omitempty"`
	}{sagaView: viewOfSaga(now), Done: []string{}, Log: []sagaEntry{}, Choices: []sagaChoice{}}
	view.Reason = shownReason(s, now.Reason, data, string(now.Data))
	for _, done := range now.Done {
		if done.InDoubt {
			done.Name += " (in doubt)"
		}
		view.Done = append(view.Done, done.Name)
	}
	happened := cli.Table{{"AT", "EVENT", "STEP", "ATTEMPTS", "STATUS", "WHO", "WHY", "REASON"}}
	for _, one := range log {
		entry := sagaEntry{cli.Instant(one.At), one.Event, one.Step, one.Undoing, one.Attempts, string(one.Status), shownReason(s, one.Reason, data, string(now.Data)), one.Who, one.Why}
		view.Log = append(view.Log, entry)
		at := sagaState{Step: one.Step, Undoing: one.Undoing}.at()
		happened = append(happened, []any{entry.At, entry.Event, at, entry.Attempts, entry.Status, entry.Who, entry.Why, entry.Reason})
	}
	parts := []any{cli.Table{
		{"FIELD", "VALUE"},
		{"instance", view.Instance}, {"saga", view.Saga}, {"version", view.Version}, {"status", view.Status}, {"step", view.at()},
		{"attempts", view.Attempts}, {"reason", view.Reason}, {"done", triage.StepList(view.Done)},
		{"revision", view.Revision}, {"started", view.CreatedAt}, {"changed", view.ChangedAt}, {"ended", view.EndedAt},
	}, "", happened}
	switch {
	case now.Status.Ended():
	case errors.Is(unknown, store.ErrNoSagaRules):
		s.Note("what can be done is not known: %v", unknown)
	case unknown != nil:
		return unknown
	default:
		can := cli.Table{{"COMMAND", "LEADS TO"}}
		for _, verb := range sagaVerbs {
			choice := viewOfChoice(verb, choices)
			view.Choices = append(view.Choices, choice)
			if choice.To != nil {
				can = append(can, []any{repair.Name(repair.DecideSagas{Verb: verb.name}), choice.To})
			}
		}
		parts = append(parts, "", can)
	}
	if data && now.Unreadable != nil {
		return fmt.Errorf("data: %w", now.Unreadable)
	}
	if data {
		view.Data = now.Data
		parts = append(parts, "", string(now.Data))
	}
	return s.Print(view, parts...)
}

func viewOfChoice(verb sagaVerb, choices saga.Choices) sagaChoice {
	choice := verb.name.Choice(choices)
	if choice.Err != nil {
		return sagaChoice{Command: string(verb.name), Refused: choice.Err.Error()}
	}
	to := viewOfState(choice.State)
	return sagaChoice{Command: string(verb.name), To: &to}
}

// sagaVerb is what can be decided about an instance.
type sagaVerb struct {
	name        repair.SagaVerb
	short, long string
}

var sagaVerbs = []sagaVerb{{
	name: repair.RetrySaga, short: "Retry the current step of instances that are parked, or pause after a failure",
	long: "A permanent failure gets a new provider key; any other keeps its key. An instance whose step is\nrunning, or that awaits an answer, is refused. One that is partly done makes no call, and is parked again.",
}, {
	name: repair.TurnSagaBack, short: "Compensate what parked or running instances have done so far",
	long: "A step that may be in progress is checked first. An instance past its pivot can't be turned back.",
}, {
	name: repair.MarkStepDone, short: "Let parked instances continue as if their step, or its compensation, had succeeded",
	long: "Use it after doing the work by hand. The saga's data is not changed.",
}}

type sagaMove struct {
	Instance string    `json:"instance"`
	From     sagaState `json:"from"`
	To       sagaState `json:"to"`
}

// decideCommand returns a command that applies verb to each instance. One refusal does not stop the others.
func decideCommand(verb sagaVerb) *cobra.Command {
	command := &cobra.Command{
		Use: string(verb.name) + " <instance>...", Short: verb.short,
		Long: verb.short + ".\n\n" + verb.long + "\n\nA runner then continues the instances. The command uses the rules that runners have stored.",
	}
	var revisions []int64
	var restored bool
	command.Args = func(command *cobra.Command, args []string) error {
		if restored {
			return cli.NoArguments(command, args)
		}
		return cobra.MinimumNArgs(1)(command, args)
	}
	if verb.name != repair.MarkStepDone {
		command.Flags().BoolVar(&restored, "restored", false, "all instances that a restore has parked, once it has ended")
	}
	command.Flags().Int64SliceVar(&revisions, "expect-revision", nil, "refuse instances that have changed: one revision per instance, from 'oncebox saga show'")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Sagas, o cli.Order, args []string) error {
		if len(revisions) > 0 && len(revisions) != len(args) {
			return cli.WrongUse("--expect-revision takes one revision for each instance, joined by commas")
		}
		ids := make([]dedup.ClaimID, len(args))
		for i, arg := range args {
			var err error
			if ids[i], err = sagaNamed(arg); err != nil {
				return err
			}
		}
		if restored {
			var err error
			if ids, revisions, err = restoredSagas(ctx, s); err != nil {
				return err
			}
		}
		action := repair.DecideSagas{Order: orderOf(o), Verb: verb.name, Instances: ids, Revisions: revisions}
		moves, refused := cli.Perform(ctx, s, action, o.Dry)
		views, rows := []sagaMove{}, cli.Table{{"INSTANCE", "FROM", "TO"}}
		for _, one := range moves {
			view := sagaMove{one.Instance.String(), viewOfState(one.From), viewOfState(one.To)}
			views, rows = append(views, view), append(rows, []any{view.Instance, view.From, view.To})
		}
		if restored && !o.Dry {
			defer noteRestoredSagas(ctx, s)
		}
		return errors.Join(s.Print(views, rows), refused)
	})
}
