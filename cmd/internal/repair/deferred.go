package repair

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// DeferredCommand returns `oncebox deferred`.
func DeferredCommand() *cobra.Command {
	deferred := &cobra.Command{Use: "deferred", Short: "List the messages that wait for a retry, and retry them now"}
	deferred.AddCommand(listDeferredCommand(), retryDeferredCommand())
	return deferred
}

// laneView is the first deferred message of an ordering key.
type laneView struct {
	// Claim is missing if no handler takes its type.
	Claim      string      `json:"claim,omitempty"`
	Consumer   string      `json:"consumer"`
	Topic      string      `json:"topic"`
	Type       string      `json:"type,omitempty"`
	Attempts   int         `json:"attempts"`
	DeferredAt cli.Instant `json:"deferred_at"`
	// DueAt is null while the dead letter HeldBy holds its key.
	DueAt  cli.Instant `json:"due_at"`
	HeldBy string      `json:"held_by,omitempty"`
	Behind int64       `json:"behind"`
	Tenant string      `json:"tenant,omitempty"`
	Cause  string      `json:"cause,omitempty"`
}

// listingLanes is what it takes to list deferred messages.
type listingLanes interface {
	store.DeferralReader
	roles.LaneLister
}

func listDeferredCommand() *cobra.Command {
	var consumer string
	var limit int
	command := &cobra.Command{
		Use: "list", Short: "List the messages that wait for a retry, the next first", Args: cli.NoArguments,
		Long: "List the messages that wait in the database for a retry, the next first.\n\n" +
			"Of each ordering key it lists the first, and BEHIND counts the later ones. A second table groups the\n" +
			"next 1,000 keys by their tenant and their cause, whose data is masked.\n" +
			"A message that waits in a process or at the broker is not listed.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "only messages of this consumer")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of messages to list, up to 999")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ listingLanes, _ []string) error {
		if limit < 1 || limit > 999 {
			return cli.WrongUse("--limit is not from 1 to 999")
		}
		lanes, err := triage.LanesOf(ctx, s.Roles(), consumer, triage.MostGrouped)
		if err == nil && len(lanes) == 0 {
			err = s.Knows(ctx, consumer)
		}
		if err != nil {
			return err
		}
		if len(lanes) > limit {
			s.Note("there are more; see --limit and --consumer")
		}
		if slices.ContainsFunc(lanes, func(one store.DeferredLane) bool {
			return one.Attempts > 0 && one.Cause == "" && one.HeldBy == [16]byte{}
		}) {
			s.Note("some causes are unknown: an earlier release has deferred those messages, or they are encrypted and need the keyset")
		}
		views, rows := []laneView{}, cli.Table{{"CLAIM", "CONSUMER", "TOPIC", "TYPE", "ATTEMPTS", "DEFERRED", "BEHIND", "NEXT TRY"}}
		for _, one := range lanes[:min(len(lanes), limit)] {
			view := laneView{
				idOrNone(one.First), one.Consumer, one.Topic, one.Type, one.Attempts, cli.Instant(one.At), cli.Instant(one.Due), idOrNone(one.HeldBy), one.Behind,
				one.Tenant, one.Cause,
			}
			views = append(views, view)
			rows = append(rows, []any{
				cli.OrDash(view.Claim), view.Consumer, view.Topic, cli.OrDash(view.Type), view.Attempts, view.DeferredAt, view.Behind, triage.NextTry(one.DeferredState),
			})
		}
		return s.Print(views, append([]any{rows}, groupsOf(lanes)...)...)
	})
}

// groupsOf returns the lines and the table that say why messages wait, if any says so.
func groupsOf(lanes []store.DeferredLane) []any {
	groups := cli.Table{{"MESSAGES", "CONSUMER", "TENANT", "ATTEMPTS", "NEXT TRY", "CAUSE"}}
	for _, one := range triage.GroupLanes(lanes) {
		groups = append(groups, []any{one.Messages, one.Consumer, cli.OrDash(one.Tenant), one.Attempts, triage.NextTry(one.DeferredState), cli.OrDash(one.Cause)})
	}
	switch {
	case len(groups) == 1:
		return nil
	case len(lanes) == triage.MostGrouped:
		return []any{"", "Of the next 1,000 ordering keys:", groups}
	}
	return []any{"", groups}
}

func retryDeferredCommand() *cobra.Command {
	var consumer string
	command := &cobra.Command{
		Use: "retry [claim id]", Short: "End the wait of a consumer's deferred messages, or of one", Args: cobra.MaximumNArgs(1),
		Long: "End the wait of a consumer's deferred messages, or of those of one claim.\n\n" +
			"The consumer retries them at its next poll, in the order of their keys. A failure uses an attempt,\n" +
			"as usual. Messages that are running, or that a dead letter holds, are left alone.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "the consumer (required)")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.DeferralOperator, o cli.Order, args []string) (err error) {
		action := repair.RetryDeferred{Order: orderOf(o), Consumer: consumer}
		if consumer == "" {
			return cli.WrongUse("--consumer is missing")
		}
		if len(args) > 0 {
			if action.Claim, err = dedup.ParseClaimID(args[0]); err != nil || action.Claim.IsZero() {
				return cli.WrongUse("the argument is not the id of a claim, which is a UUID")
			}
		}
		if err := s.Knows(ctx, consumer); err != nil {
			return err
		}
		count, err := cli.Perform(ctx, s, action, o.Dry)
		if err != nil {
			return err
		}
		said := "made due: "
		if o.Dry {
			said = "would be made due: "
		}
		return s.Print(map[string]any{"consumer": consumer, "messages": count}, said+triage.Messages(count))
	})
}
