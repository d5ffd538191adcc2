package repair

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// ParkedView is a parked message without its content.
type ParkedView struct {
	Number    int64  `json:"number"`
	Bucket    int    `json:"bucket"`
	Topic     string `json:"topic"`
	MessageID string `json:"message_id"`
	// Key is a digest of the ordering key.
	Key      string      `json:"key,omitempty"`
	State    string      `json:"state"`
	Attempts int         `json:"attempts"`
	ParkedAt cli.Instant `json:"parked_at"`
	RetryIn  cli.Age     `json:"retry_in_seconds"`
	Headers  []string    `json:"header_names"`
	Error    string      `json:"error"`
}

func viewOfParked(one store.ParkedMessage) ParkedView {
	view := ParkedView{
		Number: one.Number, Bucket: one.Bucket, Topic: one.Topic, MessageID: one.ID, State: string(one.State()), Attempts: one.Attempts,
		ParkedAt: cli.Instant(one.ParkedAt), RetryIn: cli.Age(one.Wait), Headers: append([]string{}, slices.Sorted(maps.Keys(one.Headers))...), Error: parked.Masked(one.Error, false),
	}
	if one.Key != "" {
		sum := sha256.Sum256([]byte(one.Key))
		view.Key = hex.EncodeToString(sum[:4])
	}
	if one.State() != store.ParkedWaiting {
		view.RetryIn = 0
	}
	return view
}

func parkedTable(views []ParkedView) cli.Table {
	rows := cli.Table{{"NUMBER", "STATE", "TOPIC", "MESSAGE ID", "KEY", "ATTEMPTS", "PARKED", "RETRY IN", "ERROR"}}
	for _, one := range views {
		rows = append(rows, []any{
			one.Number, one.State, one.Topic, one.MessageID, cli.OrDash(one.Key), one.Attempts, one.ParkedAt, one.RetryIn, cli.OrDash(one.Error),
		})
	}
	return rows
}

func parkedCommand() *cobra.Command {
	var dead bool
	var after int64
	var limit int
	command := &cobra.Command{
		Use: "parked", Aliases: []string{"list"}, Short: "List messages that could not be published, or that wait behind one", Args: cli.NoArguments,
		Long: "List messages that could not be published, or that wait behind one with the same ordering key.\n\n" +
			"Waiting messages are retried automatically. A dead message is not: it blocks its key until an\n" +
			"operator retries, skips or drops it. KEY is a digest of the ordering key.",
	}
	command.Flags().BoolVar(&dead, "dead", false, "only dead messages")
	command.Flags().Int64Var(&after, "after", 0, "start after this message number")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of messages to list")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ store.Operator, _ []string) error {
		if limit < 1 {
			return cli.WrongUse("--limit is less than 1")
		}
		views, more := []ParkedView{}, false
		err := repair.ListParked{Dead: dead, After: after}.Each(ctx, s.Roles(), func(one store.ParkedMessage) bool {
			if more = len(views) == limit; !more {
				views = append(views, viewOfParked(one))
			}
			return !more
		})
		if err != nil {
			return err
		}
		if more {
			s.Note("there are more: add --after %d", views[len(views)-1].Number)
		}
		return s.Print(views, parkedTable(views))
	})
}

func retryCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "retry [number]...", Short: "Retry parked messages now, including dead ones",
		Long: "Retry parked messages now, including dead ones. Pass their numbers, or --dead for all dead messages.\n" +
			"Fix the cause of their errors first.",
	}
	return parkedOrder(command, "retried", &repair.ChangeParked{Verb: repair.RetryParked})
}

func skipCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "skip [number]...", Short: "Skip dead messages to unblock their ordering keys",
		Long: "Skip dead messages to unblock their ordering keys. Pass their numbers, or --dead for all of them.\n" +
			"Receivers see a gap. A skipped message is kept and can be retried later, out of order.",
	}
	return parkedOrder(command, "skipped", &repair.ChangeParked{Verb: repair.SkipParked})
}

func dropCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "drop [number]...", Short: "Permanently remove parked messages to unblock their ordering keys",
		Long: "Permanently remove parked messages to unblock their ordering keys. Pass their numbers, or --dead for\n" +
			"all dead messages. They will never be published.",
	}
	return parkedOrder(command, "dropped", &repair.ChangeParked{Verb: repair.DropParked})
}

func editHeaderCommand() *cobra.Command {
	action := &repair.ChangeParked{Verb: repair.EditParked}
	command := &cobra.Command{
		Use: "edit-header <number>", Short: "Set or remove headers of a parked message, such as one that its broker refuses",
		Long: "Set or remove headers of a parked message, such as one that its broker refuses. Then run\n" +
			"`oncebox outbox retry`. The audit trail records the header names, but not their values.",
		Args: cobra.ExactArgs(1),
	}
	command.Flags().StringToStringVar(&action.Set, "set", nil, "header to set, as name=value; may be repeated")
	command.Flags().StringSliceVar(&action.Unset, "unset", nil, "name of a header to remove; may be repeated")
	command.MarkFlagsOneRequired("set", "unset")
	return parkedOrder(command, "edited", action)
}

// orderedView is what became of parked messages.
type orderedView struct {
	DryRun   bool         `json:"dry_run"`
	Messages []ParkedView `json:"messages"`
	// Refused are numbers of messages that are gone, or not in a state for what was asked.
	Refused []int64 `json:"refused"`
}

// parkedOrder sets up a command that completes the action from its arguments, and does it.
func parkedOrder(command *cobra.Command, done string, action *repair.ChangeParked) *cobra.Command {
	command.Flags().StringVar((*string)(&action.Expect), "expect", "", "refuse messages that are not in this state any more: waits, dead or skipped")
	if command.Args == nil { // it takes several
		command.Flags().BoolVar(&action.AllDead, "dead", false, "all dead messages, instead of numbers")
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Operator, o cli.Order, args []string) error {
		if action.AllDead == (len(args) > 0) {
			return cli.WrongUse("name messages by their numbers, or use --dead; see `oncebox outbox parked`")
		}
		if !slices.Contains([]store.ParkedState{"", store.ParkedWaiting, store.ParkedDead, store.ParkedSkipped}, action.Expect) {
			return cli.WrongUse("--expect is waits, dead or skipped")
		}
		action.Order, action.Numbers = orderOf(o), nil
		for _, text := range args {
			number, err := strconv.ParseInt(text, 10, 64)
			if err != nil || number < 1 {
				return cli.WrongUse("an argument is not the number of a parked message; see `oncebox outbox parked`")
			}
			action.Numbers = append(action.Numbers, number)
		}
		result, err := cli.Perform(ctx, s, action, o.Dry)
		if err != nil && !o.Dry && result.Found > 0 {
			err = fmt.Errorf("after %d of %s: %w", len(result.Changed), cli.Counted(result.Found, "message"), err)
		}
		if err != nil {
			return err
		}
		view := orderedView{DryRun: o.Dry, Messages: []ParkedView{}, Refused: append([]int64{}, result.Refused...)}
		for _, one := range result.Changed {
			view.Messages = append(view.Messages, viewOfParked(one))
		}
		return view.print(s, done)
	})
}

func (v orderedView) print(s *cli.Session, done string) error {
	said := fmt.Sprintf("%d %s", len(v.Messages), done)
	if v.DryRun {
		said = fmt.Sprintf("%d would be %s", len(v.Messages), done)
	}
	parts := []any{said}
	if len(v.Messages) > 0 {
		parts = append(parts, parkedTable(v.Messages))
	}
	if err := s.Print(v, parts...); err != nil || len(v.Refused) == 0 {
		return err
	}
	numbers := strings.Trim(fmt.Sprint(v.Refused), "[]")
	return fmt.Errorf("not %s: %s: %w", done, numbers, store.ErrNotParked)
}
