package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

type sagaEntry struct {
	At       instant `json:"at"`
	Event    string  `json:"event"`
	Step     string  `json:"step"`
	Undoing  bool    `json:"undoing,omitempty"`
	Attempts int     `json:"attempts"`
	Status   string  `json:"status"`
	Reason   string  `json:"reason,omitempty"`
	Who      string  `json:"who,omitempty"`
	Why      string  `json:"why,omitempty"`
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
			"  printf 'order-1' | oncebox saga show --saga checkout\n\n" +
			"The saga's data may include personal data, and is shown only with --data.",
	}
	flags := command.Flags()
	flags.StringVar(&name, "saga", "", "name of the key's saga")
	flags.StringVar(&scope, "scope", dedup.Global, "scope of the key")
	flags.IntVar(&entries, "log", 50, "number of latest log entries to show, from 1 to 1000")
	flags.BoolVar(&data, "data", false, "show the saga's data, too")
	return reads(command, func(ctx context.Context, s *session, args []string) error {
		id, err := sagaOr(command, args, name, scope)
		if err != nil {
			return err
		}
		choices, err := saga.NewOperator(s.store).Choices(ctx, id)
		if err != nil && choices.Now.ID.IsZero() {
			return err
		}
		log, logErr := s.store.SagaLog(ctx, id, entries)
		if logErr != nil {
			return logErr
		}
		return s.printSaga(choices, err, log, data)
	})
}

func oneSaga(command *cobra.Command, args []string) error {
	if len(args) > 1 {
		return wrongUse("takes one instance's id, or a key on standard input; see `%s --help`", command.CommandPath())
	}
	return nil
}

// sagaOr is the instance that is named by its id, or else by its key on standard input.
func sagaOr(command *cobra.Command, args []string, name, scope string) (dedup.ClaimID, error) {
	switch {
	case len(args) > 0:
		return sagaNamed(args[0])
	case name == "":
		return dedup.ClaimID{}, wrongUse("neither an instance nor --saga with a key on standard input is given; see `%s --help`", command.CommandPath())
	}
	key, err := readKey(command, scope, "")
	if err != nil {
		return dedup.ClaimID{}, err
	}
	return dedup.NewSagaID(name, key)
}

// printSaga prints an instance. unknown is why the possible decisions could not be determined.
func (s *session) printSaga(choices saga.Choices, unknown error, log []store.SagaEntry, data bool) error {
	now := choices.Now
	view := struct {
		sagaView
		Done    []string        `json:"done"`
		Log     []sagaEntry     `json:"log"`
		Choices []sagaChoice    `json:"choices"`
		Data    json.RawMessage `json:"data,omitempty"`
	}{sagaView: viewOfSaga(now), Done: []string{}, Log: []sagaEntry{}, Choices: []sagaChoice{}}
	view.Reason = now.Reason
	for _, done := range now.Done {
		if done.InDoubt {
			done.Name += " (in doubt)"
		}
		view.Done = append(view.Done, done.Name)
	}
	happened := table{{"AT", "EVENT", "STEP", "ATTEMPTS", "STATUS", "WHO", "WHY", "REASON"}}
	for _, one := range log {
		entry := sagaEntry{instant(one.At), one.Event, one.Step, one.Undoing, one.Attempts, string(one.Status), one.Reason, one.Who, one.Why}
		view.Log = append(view.Log, entry)
		at := sagaState{Step: one.Step, Undoing: one.Undoing}.at()
		happened = append(happened, []any{entry.At, entry.Event, at, entry.Attempts, entry.Status, entry.Who, entry.Why, entry.Reason})
	}
	parts := []any{table{
		{"FIELD", "VALUE"},
		{"instance", view.Instance}, {"saga", view.Saga}, {"version", view.Version}, {"status", view.Status}, {"step", view.at()},
		{"attempts", view.Attempts}, {"reason", view.Reason}, {"done", strings.Join(view.Done, ", ")},
		{"revision", view.Revision}, {"started", view.CreatedAt}, {"changed", view.ChangedAt}, {"ended", view.EndedAt},
	}, "", happened}
	switch {
	case now.Status.Ended():
	case errors.Is(unknown, store.ErrNoSagaRules):
		s.note("what can be done is not known: %v", unknown)
	case unknown != nil:
		return unknown
	default:
		can := table{{"COMMAND", "LEADS TO"}}
		for _, verb := range sagaVerbs {
			choice := viewOfChoice(verb, choices)
			view.Choices = append(view.Choices, choice)
			if choice.To != nil {
				can = append(can, []any{"oncebox saga " + choice.Command, choice.To})
			}
		}
		parts = append(parts, "", can)
	}
	if data {
		view.Data = now.Data
		parts = append(parts, "", string(now.Data))
	}
	return s.print(view, parts...)
}

func viewOfChoice(verb sagaVerb, choices saga.Choices) sagaChoice {
	choice := verb.of(choices)
	if choice.Err != nil {
		return sagaChoice{Command: verb.name, Refused: choice.Err.Error()}
	}
	to := viewOfState(choice.State)
	return sagaChoice{Command: verb.name, To: &to}
}
