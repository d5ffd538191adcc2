package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func outboxCommand() *cobra.Command {
	outbox := &cobra.Command{Use: "outbox", Short: "Manage messages that wait for a relay, or that it could not publish"}
	outbox.AddCommand(
		outboxStatusCommand(), parkedCommand(), retryCommand(), skipCommand(), dropCommand(), editHeaderCommand(),
		resetCommand(), outboxAuditCommand(),
	)
	return outbox
}

type outboxView struct {
	Oldest  age          `json:"oldest_seconds"`
	Relays  int          `json:"relays"`
	Unowned int          `json:"buckets_unowned"`
	Parked  int64        `json:"parked"`
	Dead    int64        `json:"dead"`
	Delayed int64        `json:"delayed"`
	Bytes   size         `json:"bytes"`
	Buckets []bucketView `json:"buckets,omitempty"`
}

type bucketView struct {
	Bucket   int   `json:"bucket"`
	Owned    bool  `json:"owned"`
	Epoch    int64 `json:"epoch"`
	SavedAgo age   `json:"saved_ago_seconds"`
	Oldest   age   `json:"oldest_seconds"`
}

// viewOfOutbox leaves the buckets out.
func viewOfOutbox(state store.OutboxState) outboxView {
	view := outboxView{
		Relays: state.Relays, Parked: state.Parked, Dead: state.Dead, Delayed: state.Delayed, Bytes: size(state.Bytes), Oldest: age(state.Oldest()),
	}
	for _, one := range state.Buckets {
		if !one.Owned {
			view.Unowned++
		}
	}
	return view
}

func outboxStatusCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "status", Short: "Show the outbox's relays and their progress", Args: noArguments,
		Long: "Show the outbox's relays and their progress.\n\n" +
			"OLDEST is the age of the oldest unpublished message. SAVED is the time since the relay last saved\n" +
			"its position. A running relay takes over an unowned bucket within seconds.",
	}
	return reads(command, func(ctx context.Context, s *session, _ []string) error {
		state, err := s.store.State(ctx)
		if err != nil {
			return err
		}
		view, rows := viewOfOutbox(state), table{{"BUCKET", "RELAY", "EPOCH", "SAVED", "OLDEST"}}
		for _, one := range state.Buckets {
			bucket := bucketView{one.Bucket, one.Owned, one.Epoch, age(one.SavedAgo), age(one.Oldest)}
			view.Buckets = append(view.Buckets, bucket)
			relay := "none"
			if one.Owned {
				relay = "yes"
			}
			rows = append(rows, []any{one.Bucket, relay, one.Epoch, bucket.SavedAgo, bucket.Oldest})
		}
		return s.print(view, rows, table{
			{"RELAYS", "OLDEST", "PARKED", "DEAD", "DELAYED", "SIZE"},
			{view.Relays, view.Oldest, view.Parked, view.Dead, view.Delayed, view.Bytes},
		})
	})
}

type changeView struct {
	At        instant `json:"at"`
	Verb      string  `json:"verb"`
	Who       string  `json:"who"`
	Why       string  `json:"why"`
	Number    int64   `json:"number,omitempty"`
	MessageID string  `json:"message_id,omitempty"`
	Topic     string  `json:"topic,omitempty"`
	Detail    string  `json:"detail,omitempty"`
}

func outboxAuditCommand() *cobra.Command {
	var limit int
	command := &cobra.Command{Use: "audit", Short: "List operators' changes to the outbox, the latest first", Args: noArguments}
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of changes to list, up to 1000")
	return reads(command, func(ctx context.Context, s *session, _ []string) error {
		if limit < 1 || limit > 1000 {
			return wrongUse("--limit is not from 1 to 1000")
		}
		entries, err := s.store.Audit(ctx, limit)
		if err != nil {
			return err
		}
		views, rows := []changeView{}, table{{"AT", "WHO", "WHAT", "MESSAGE", "TOPIC", "DETAIL", "WHY"}}
		for _, one := range entries {
			view := changeView{instant(one.At), one.Verb, one.Who, one.Why, one.Number, one.MessageID, one.Topic, one.Detail}
			views = append(views, view)
			rows = append(rows, []any{view.At, view.Who, view.Verb, orDash(view.Number), orDash(view.Topic), orDash(view.Detail), view.Why})
		}
		return s.print(views, rows)
	})
}

func resetCommand() *cobra.Command {
	var split bool
	var promoted string
	command := &cobra.Command{
		Use: "reset", Short: "Reset the outbox after a restore into another cluster, or after a database split", Args: noArguments,
		Long: "Reset an outbox that was restored into another cluster, whose relays exit with \"outbox was\n" +
			"restored\". Stop all relays first. Messages that were unpublished at the time of the backup are\n" +
			"sent, even if they have been published since. Receivers can recognise them by their message ids.\n\n" +
			"Use --split on a promoted replica whose old primary keeps running, when you split a database in two.\n" +
			"The replica's outbox gets its own identity, and the earlier backlog is left to the old primary.",
	}
	command.Flags().BoolVar(&split, "split", false, "separate a promoted replica from its old primary")
	command.Flags().StringVar(&promoted, "promoted", "",
		"when the replica was promoted, as in 2026-01-02T15:04:05Z; needed with --split if it has restarted since")
	return changes(command, func(ctx context.Context, s *session, o order, _ []string) error {
		at, err := promotionOf(split, promoted)
		if err != nil {
			return err
		}
		state, err := s.store.State(ctx)
		if err != nil {
			return err
		}
		view := struct {
			DryRun bool       `json:"dry_run"`
			Outbox outboxView `json:"outbox"`
		}{o.dry, viewOfOutbox(state)}
		if o.dry {
			said := fmt.Sprintf("would reset the outbox, with %v of messages", view.Outbox.Bytes)
			if split {
				said += "; those from before the promotion would be left to the old primary"
			}
			if state.Relays > 0 {
				said += fmt.Sprintf("; not yet: %d relays are alive, stop them first", state.Relays)
			}
			return s.print(view, said)
		}
		because := store.Order{Who: o.who, Why: o.why}
		if split {
			err = s.store.SplitOutbox(ctx, because, at)
		} else {
			err = s.store.ResetOutbox(ctx, because)
		}
		if errors.Is(err, postgres.ErrPromotion) {
			return fmt.Errorf("%w, by --promoted", err)
		}
		if err != nil {
			return err
		}
		return s.print(view, "reset; start the relays")
	})
}

// promotionOf reads --promoted; zero when it is not given.
func promotionOf(split bool, promoted string) (at time.Time, err error) {
	if promoted == "" {
		return at, nil
	}
	if at, err = time.Parse(time.RFC3339Nano, promoted); err != nil || !split {
		return at, wrongUse("--promoted goes with --split, and is a time as in 2026-01-02T15:04:05Z")
	}
	return at, nil
}

// orDash replaces the zero value with "-", so that no cell is empty.
func orDash[T comparable](value T) any {
	var nothing T
	if value == nothing {
		return "-"
	}
	return value
}

// since returns the time from then to now, or zero if then is zero.
func since(now, then time.Time) age {
	if then.IsZero() {
		return 0
	}
	return age(now.Sub(then))
}
