package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// OutboxCommand returns `oncebox outbox`.
func OutboxCommand() *cobra.Command {
	outbox := &cobra.Command{Use: "outbox", Short: "Manage messages that wait for a relay, or that it could not publish"}
	outbox.AddCommand(
		outboxStatusCommand(), parkedCommand(), retryCommand(), skipCommand(), dropCommand(), editHeaderCommand(),
		resetCommand(), outboxAuditCommand(),
	)
	return outbox
}

func outboxStatusCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "status", Short: "Show the outbox's relays and their progress", Args: cli.NoArguments,
		Long: "Show the outbox's relays and their progress.\n\n" +
			"OLDEST is the age of the oldest unpublished message. SAVED is the time since the relay last saved\n" +
			"its position. A running relay takes over an unowned bucket within seconds.",
	}
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ store.Operator, _ []string) error {
		state, _, err := triage.OutboxOf(ctx, s.Roles())
		if err != nil {
			return err
		}
		view, rows := cli.ViewOfOutbox(state), cli.Table{{"BUCKET", "RELAY", "EPOCH", "SAVED", "OLDEST"}}
		for _, one := range state.Buckets {
			bucket := cli.BucketView{Bucket: one.Bucket, Owned: one.Owned, Epoch: one.Epoch, SavedAgo: cli.Age(one.SavedAgo), Oldest: cli.Age(one.Oldest)}
			view.Buckets = append(view.Buckets, bucket)
			relay := "none"
			if one.Owned {
				relay = "yes"
			}
			rows = append(rows, []any{one.Bucket, relay, one.Epoch, bucket.SavedAgo, bucket.Oldest})
		}
		return s.Print(view, rows, cli.Table{
			{"RELAYS", "OLDEST", "PARKED", "DEAD", "DELAYED", "SIZE"},
			{view.Relays, view.Oldest, view.Parked, view.Dead, view.Delayed, view.Bytes},
		})
	})
}

// ChangeView is an operator's change to the outbox.
type ChangeView struct {
	At        cli.Instant `json:"at"`
	Verb      string      `json:"verb"`
	Who       string      `json:"who"`
	Why       string      `json:"why"`
	Number    int64       `json:"number,omitempty"`
	MessageID string      `json:"message_id,omitempty"`
	Topic     string      `json:"topic,omitempty"`
	Detail    string      `json:"detail,omitempty"`
}

func outboxAuditCommand() *cobra.Command {
	var limit int
	command := &cobra.Command{Use: "audit", Short: "List operators' changes to the outbox, the latest first", Args: cli.NoArguments}
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of changes to list, up to 1000")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Operator, _ []string) error {
		if limit < 1 || limit > 1000 {
			return cli.WrongUse("--limit is not from 1 to 1000")
		}
		entries, err := st.Audit(ctx, limit)
		if err != nil {
			return err
		}
		views, rows := []ChangeView{}, cli.Table{{"AT", "WHO", "WHAT", "MESSAGE", "TOPIC", "DETAIL", "WHY"}}
		for _, one := range entries {
			view := ChangeView{cli.Instant(one.At), one.Verb, one.Who, one.Why, one.Number, one.MessageID, one.Topic, one.Detail}
			views = append(views, view)
			rows = append(rows, []any{view.At, view.Who, view.Verb, cli.OrDash(view.Number), cli.OrDash(view.Topic), cli.OrDash(view.Detail), view.Why})
		}
		return s.Print(views, rows)
	})
}

func resetCommand() *cobra.Command {
	var split bool
	var promoted string
	command := &cobra.Command{
		Use: "reset", Short: "Reset the outbox after a restore into another cluster, or after a database split", Args: cli.NoArguments,
		Long: "Reset an outbox that was restored into another cluster, whose relays exit with \"outbox was\n" +
			"restored\". Stop all relays first. Messages that were unpublished at the time of the backup are\n" +
			"sent, even if they have been published since. Receivers can recognise them by their message ids.\n\n" +
			"Use --split on a promoted replica whose old primary keeps running, when you split a database in two.\n" +
			"The replica's outbox gets its own identity, and the earlier backlog is left to the old primary.",
	}
	command.Flags().BoolVar(&split, "split", false, "separate a promoted replica from its old primary")
	command.Flags().StringVar(&promoted, "promoted", "",
		"when the replica was promoted, as in 2026-01-02T15:04:05Z; needed with --split if it has restarted since")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Operator, o cli.Order, _ []string) error {
		at, err := promotionOf(split, promoted)
		if err != nil {
			return err
		}
		action := repair.ResetOutbox{Order: orderOf(o), Promoted: at}
		if split {
			if action.Split, err = cli.Role[repair.Splitter](s); err != nil {
				return err
			}
		}
		result, err := cli.Perform(ctx, s, action, o.Dry)
		if err != nil {
			return err
		}
		if split {
			noteDelayed(s, result.Before.Delayed, result.KeptDelayed)
		}
		view := struct {
			DryRun bool           `json:"dry_run"`
			Outbox cli.OutboxView `json:"outbox"`
		}{o.Dry, cli.ViewOfOutbox(result.Before)}
		if o.Dry {
			said := fmt.Sprintf("would reset the outbox, with %v of messages", view.Outbox.Bytes)
			if split {
				said += "; those from before the promotion would be left to the old primary"
			}
			if view.Outbox.Relays > 0 {
				said += "; not yet: " + cli.Agreeing(view.Outbox.Relays, "relay is alive, stop it first", "relays are alive, stop them first")
			}
			return s.Print(view, said)
		}
		return s.Print(view, "reset; start the relays")
	})
}

// noteDelayed says what a split means for delayed messages, which show neither their tenant nor when they were stored.
func noteDelayed(s *cli.Session, all, kept int64) {
	if all > 0 {
		s.Note("%s: the old primary publishes those from before the promotion, unless they are canceled there", cli.Counted(int(all), "delayed message"))
	}
	if kept > 0 {
		s.Note("kept here, since they may be newer: %d. Both halves publish those that are not, with the same IDs; "+
			"before you start the relays, delete the rows of outbox_delayed whose message_id the old primary has too", kept)
	}
}

// promotionOf reads --promoted; zero when it is not given.
func promotionOf(split bool, promoted string) (at time.Time, err error) {
	if promoted == "" {
		return at, nil
	}
	if at, err = time.Parse(time.RFC3339Nano, promoted); err != nil || !split {
		return at, cli.WrongUse("--promoted goes with --split, and is a time as in 2026-01-02T15:04:05Z")
	}
	return at, nil
}
