package repair

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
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
		ParkedAt: cli.Instant(one.ParkedAt), RetryIn: cli.Age(one.Wait), Headers: append([]string{}, slices.Sorted(maps.Keys(one.Headers))...), Error: one.Error,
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
		Use: "parked", Short: "List messages that could not be published, or that wait behind one", Args: cli.NoArguments,
		Long: "List messages that could not be published, or that wait behind one with the same ordering key.\n\n" +
			"Waiting messages are retried automatically. A dead message is not: it blocks its key until an\n" +
			"operator retries, skips or drops it. KEY is a digest of the ordering key.",
	}
	command.Flags().BoolVar(&dead, "dead", false, "only dead messages")
	command.Flags().Int64Var(&after, "after", 0, "start after this message number")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of messages to list")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Operator, _ []string) error {
		if limit < 1 {
			return cli.WrongUse("--limit is less than 1")
		}
		views, more := []ParkedView{}, false
		err := eachParked(ctx, st, after, dead, func(one store.ParkedMessage) bool {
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

// eachParked visits parked messages by number, until there are no more or visit returns false.
func eachParked(ctx context.Context, st store.Operator, after int64, dead bool, visit func(store.ParkedMessage) bool) error {
	const page = 50 // they come with their content, each up to a megabyte or more
	for {
		listed, err := st.ListParked(ctx, after, page, dead)
		if err != nil {
			return err
		}
		for _, one := range listed {
			if !visit(one) {
				return nil
			}
			after = one.Number
		}
		if len(listed) < page {
			return nil
		}
	}
}

func retryCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "retry [number]...", Short: "Retry parked messages now, including dead ones",
		Long: "Retry parked messages now, including dead ones. Pass their numbers, or --dead for all dead messages.\n" +
			"Fix the cause of their errors first.",
	}
	return parkedOrder(command, parkedVerb{done: "retried", run: func(ctx context.Context, st store.Operator, order store.Order) error {
		return st.RetryParked(ctx, order)
	}})
}

func skipCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "skip [number]...", Short: "Skip dead messages to unblock their ordering keys",
		Long: "Skip dead messages to unblock their ordering keys. Pass their numbers, or --dead for all of them.\n" +
			"Receivers see a gap. A skipped message is kept and can be retried later, out of order.",
	}
	return parkedOrder(command, parkedVerb{done: "skipped", onlyDead: true, run: func(ctx context.Context, st store.Operator, order store.Order) error {
		return st.SkipParked(ctx, order)
	}})
}

func dropCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "drop [number]...", Short: "Permanently remove parked messages to unblock their ordering keys",
		Long: "Permanently remove parked messages to unblock their ordering keys. Pass their numbers, or --dead for\n" +
			"all dead messages. They will never be published.",
	}
	return parkedOrder(command, parkedVerb{done: "dropped", run: func(ctx context.Context, st store.Operator, order store.Order) error {
		return st.DropParked(ctx, order)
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
	return parkedOrder(command, parkedVerb{done: "edited", run: func(ctx context.Context, st store.Operator, order store.Order) error {
		return st.EditHeaders(ctx, order, set, unset)
	}})
}

// orderedView is what became of parked messages.
type orderedView struct {
	DryRun   bool         `json:"dry_run"`
	Messages []ParkedView `json:"messages"`
	// Refused are numbers of messages that are gone, or not in a state for what was asked.
	Refused []int64 `json:"refused"`
}

// parkedVerb is what can be done to a parked message.
type parkedVerb struct {
	done     string
	onlyDead bool
	run      func(ctx context.Context, st store.Operator, order store.Order) error
}

// parkedOrder is a command that does something to parked messages, one by one.
func parkedOrder(command *cobra.Command, verb parkedVerb) *cobra.Command {
	allDead := false
	var expect store.ParkedState
	command.Flags().StringVar((*string)(&expect), "expect", "", "refuse messages that are not in this state any more: waits, dead or skipped")
	if command.Args == nil { // it takes several
		command.Flags().BoolVar(&allDead, "dead", false, "all dead messages, instead of numbers")
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st store.Operator, o cli.Order, args []string) error {
		if allDead == (len(args) > 0) {
			return cli.WrongUse("name messages by their numbers, or use --dead; see `oncebox outbox parked`")
		}
		if !slices.Contains([]store.ParkedState{"", store.ParkedWaiting, store.ParkedDead, store.ParkedSkipped}, expect) {
			return cli.WrongUse("--expect is waits, dead or skipped")
		}
		named, refused, err := parkedNamed(ctx, st, args)
		if err != nil {
			return err
		}
		view := orderedView{DryRun: o.Dry, Messages: []ParkedView{}, Refused: refused}
		for _, one := range named {
			if verb.onlyDead && one.State != "dead" || expect != "" && one.State != string(expect) {
				view.Refused = append(view.Refused, one.Number)
				continue
			}
			if !o.Dry {
				err = verb.run(ctx, st, store.Order{Number: one.Number, Who: o.Who, Why: o.Why, Expect: expect})
			}
			switch {
			case errors.Is(err, store.ErrNotParked): // published meanwhile, or changed by another operator
				view.Refused = append(view.Refused, one.Number)
			case err != nil:
				return fmt.Errorf("after %d of %s: %w", len(view.Messages), cli.Counted(len(named), "message"), err)
			default:
				view.Messages = append(view.Messages, one)
			}
		}
		return view.print(s, verb.done)
	})
}

// parkedNamed looks the messages up: those of the numbers, or all that are dead.
func parkedNamed(ctx context.Context, st store.Operator, numbers []string) (views []ParkedView, missing []int64, err error) {
	missing = []int64{}
	if len(numbers) == 0 {
		err = eachParked(ctx, st, 0, true, func(one store.ParkedMessage) bool {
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
			return nil, nil, cli.WrongUse("an argument is not the number of a parked message; see `oncebox outbox parked`")
		}
		listed, err := st.ListParked(ctx, number-1, 1, false)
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
