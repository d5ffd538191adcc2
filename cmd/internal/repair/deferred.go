package repair

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// DeferredCommand returns `oncebox deferred`.
func DeferredCommand() *cobra.Command {
	deferred := &cobra.Command{Use: "deferred", Short: "Retry deferred messages now"}
	deferred.AddCommand(retryDeferredCommand())
	return deferred
}

func retryDeferredCommand() *cobra.Command {
	var consumer string
	command := &cobra.Command{
		Use: "retry [claim id]", Short: "End the pause of a consumer's deferred messages, or of one", Args: cobra.MaximumNArgs(1),
		Long: "End the pause of a consumer's deferred messages, or of those of one claim.\n\n" +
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
