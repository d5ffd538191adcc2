package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

func retryCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "retry [number]...", Short: "Retry parked messages now, including dead ones",
		Long: "Retry parked messages now, including dead ones. Pass their numbers, or --dead for all dead messages.\n" +
			"Fix the cause of their errors first.",
	}
	return parkedOrder(command, parkedVerb{done: "retried", run: func(ctx context.Context, s *session, order store.Order) error {
		return s.store.RetryParked(ctx, order)
	}})
}

func skipCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "skip [number]...", Short: "Skip dead messages to unblock their ordering keys",
		Long: "Skip dead messages to unblock their ordering keys. Pass their numbers, or --dead for all of them.\n" +
			"Receivers see a gap. A skipped message is kept and can be retried later, out of order.",
	}
	return parkedOrder(command, parkedVerb{done: "skipped", onlyDead: true, run: func(ctx context.Context, s *session, order store.Order) error {
		return s.store.SkipParked(ctx, order)
	}})
}

func dropCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "drop [number]...", Short: "Permanently remove parked messages to unblock their ordering keys",
		Long: "Permanently remove parked messages to unblock their ordering keys. Pass their numbers, or --dead for\n" +
			"all dead messages. They will never be published.",
	}
	return parkedOrder(command, parkedVerb{done: "dropped", run: func(ctx context.Context, s *session, order store.Order) error {
		return s.store.DropParked(ctx, order)
	}})
}

func editHeaderCommand() *cobra.Command {
	var set map[string]string
	var unset []string
	command := &cobra.Command{
		Use: "edit-header <number>", Short: "Set or remove headers of a parked message, such as one that its broker refuses",
		Long: "Set or remove headers of a parked message, such as one that its broker refuses. Then run\n" +
			"`oncebox outbox retry`. The audit trail records the header names, but not their values.",
		Args: cobra.ExactArgs(1),
	}
	command.Flags().StringToStringVar(&set, "set", nil, "header to set, as name=value; may be repeated")
	command.Flags().StringSliceVar(&unset, "unset", nil, "name of a header to remove; may be repeated")
	command.MarkFlagsOneRequired("set", "unset")
	return parkedOrder(command, parkedVerb{done: "edited", run: func(ctx context.Context, s *session, order store.Order) error {
		return s.store.EditHeaders(ctx, order, set, unset)
	}})
}

// orderedView is what became of parked messages.
type orderedView struct {
	DryRun   bool         `json:"dry_run"`
	Messages []parkedView `json:"messages"`
	// Refused are numbers of messages that are gone, or not in a state for what was asked.
	Refused []int64 `json:"refused"`
}

// parkedVerb is what can be done to a parked message.
type parkedVerb struct {
	done     string
	onlyDead bool
	run      func(ctx context.Context, s *session, order store.Order) error
}

// parkedOrder is a command that does something to parked messages, one by one.
func parkedOrder(command *cobra.Command, verb parkedVerb) *cobra.Command {
	allDead := false
	var expect store.ParkedState
	command.Flags().StringVar((*string)(&expect), "expect", "", "refuse messages that are not in this state any more: waits, dead or skipped")
	if command.Args == nil { // it takes several
		command.Flags().BoolVar(&allDead, "dead", false, "all dead messages, instead of numbers")
	}
	return changes(command, func(ctx context.Context, s *session, o order, args []string) error {
		if allDead == (len(args) > 0) {
			return wrongUse("name messages by their numbers, or use --dead; see `oncebox outbox parked`")
		}
		if !slices.Contains([]store.ParkedState{"", store.ParkedWaiting, store.ParkedDead, store.ParkedSkipped}, expect) {
			return wrongUse("--expect is waits, dead or skipped")
		}
		named, refused, err := parkedNamed(ctx, s, args)
		if err != nil {
			return err
		}
		view := orderedView{DryRun: o.dry, Messages: []parkedView{}, Refused: refused}
		for _, one := range named {
			if verb.onlyDead && one.State != "dead" || expect != "" && one.State != string(expect) {
				view.Refused = append(view.Refused, one.Number)
				continue
			}
			if !o.dry {
				err = verb.run(ctx, s, store.Order{Number: one.Number, Who: o.who, Why: o.why, Expect: expect})
			}
			switch {
			case errors.Is(err, store.ErrNotParked): // published meanwhile, or changed by another operator
				view.Refused = append(view.Refused, one.Number)
			case err != nil:
				return fmt.Errorf("after %d of %d messages: %w", len(view.Messages), len(named), err)
			default:
				view.Messages = append(view.Messages, one)
			}
		}
		return view.print(s, verb.done)
	})
}

// parkedNamed looks the messages up: those of the numbers, or all that are dead.
func parkedNamed(ctx context.Context, s *session, numbers []string) (views []parkedView, missing []int64, err error) {
	missing = []int64{}
	if len(numbers) == 0 {
		err = eachParked(ctx, s, 0, true, func(one store.ParkedMessage) bool {
			if !one.Released {
				views = append(views, viewOfParked(one))
			}
			return true
		})
		return views, missing, err
	}
	for _, text := range numbers {
		number, err := strconv.ParseInt(text, 10, 64)
		if err != nil || number < 1 {
			return nil, nil, wrongUse("an argument is no number of a parked message; see `oncebox outbox parked`")
		}
		listed, err := s.store.ListParked(ctx, number-1, 1, false)
		if err != nil {
			return nil, nil, err
		}
		if len(listed) == 0 || listed[0].Number != number {
			missing = append(missing, number)
			continue
		}
		views = append(views, viewOfParked(listed[0]))
	}
	return views, missing, nil
}

func (v orderedView) print(s *session, done string) error {
	said := fmt.Sprintf("%d %s", len(v.Messages), done)
	if v.DryRun {
		said = fmt.Sprintf("%d would be %s", len(v.Messages), done)
	}
	parts := []any{said}
	if len(v.Messages) > 0 {
		parts = append(parts, parkedTable(v.Messages))
	}
	if err := s.print(v, parts...); err != nil || len(v.Refused) == 0 {
		return err
	}
	numbers := strings.Trim(fmt.Sprint(v.Refused), "[]")
	return fmt.Errorf("not %s: %s: %w", done, numbers, store.ErrNotParked)
}
