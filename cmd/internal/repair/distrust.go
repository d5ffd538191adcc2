package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// ageless says what an order without --for leaves out.
const ageless = "retries of clients and messages that are published again don't show their age, and would run as new"

func distrustClaimsCommand() *cobra.Command {
	var asked repair.DistrustClaims
	var until string
	command := &cobra.Command{
		Use: "distrust", Short: "Declare that a consumer's claims may be missing, as after restoring a backup", Args: cli.NoArguments,
		Long: "Declare that a consumer's claims may be missing, as after restoring a backup.\n\n" +
			"An earlier message, run of a job or step of a saga may already have taken effect. Instead of running it, the\n" +
			"consumer keeps it for an operator or calls its reconciler. This cannot be undone. On Postgres and MongoDB,\n" +
			"`oncebox restore` does this and more.\n\n" +
			"Running consumers need no restart: a leased one obeys within seconds, a transactional one within a minute.\n" +
			"This also holds with Expired: dedup.NewGeneration. To allow for clocks, messages and sagas from the minute\n" +
			"after --until count as earlier too. A client's retry, or a message that is published again, does not show its\n" +
			"age: --for holds those back, and all new intents with them. A call of Do shows it by consumer.WithSent.",
	}
	command.Flags().StringVar(&asked.Consumer, "consumer", "", "the consumer, guard, job or saga")
	command.Flags().BoolVar(&asked.All, "all", false, "all of them, also those that the backup lacks, but no transactional consumers, whose lost writes must be made again")
	command.Flags().StringVar(&until, "until", "", "time before which claims may be missing, as in 2026-01-02T15:04:05Z (default now)")
	command.Flags().DurationVar(&asked.For, "for", 0, "also distrust what arrives within this time, up to 24h")
	command.Flags().BoolVar(&asked.Lost, "lost", false, "accept a consumer that the store does not know, such as one that is newer than the backup")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Repairs, o cli.Order, _ []string) (err error) {
		asked.Order = orderOf(o)
		switch {
		case !asked.All && asked.Consumer == "":
			return cli.WrongUse("--consumer is missing; after a restore, give --all")
		case asked.All && (asked.Consumer != "" || asked.Lost):
			return cli.WrongUse("--all goes with neither --consumer nor --lost")
		case asked.All && until == "" && !command.Flags().Changed("for"):
			return cli.WrongUse("--for is missing: %s. Give the time for which they may still come, as in --for 1h, or --for 0 if there are none", ageless)
		case until != "":
			if asked.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
				return cli.WrongUse("--until is not a time as in 2026-01-02T15:04:05Z")
			}
		}
		result, err := cli.Perform(ctx, s, asked, o.Dry)
		for _, remark := range result.Remarks {
			s.Note("%s", remark.Text(repair.Line))
		}
		if !command.Flags().Changed("for") && (err == nil || len(result.Consumers) > 0) {
			s.Note("%s; --for holds them back", ageless)
		}
		switch {
		case errors.Is(err, store.ErrNoConsumer):
			return fmt.Errorf("%w; if the store has lost it with its claims, add --lost", err)
		case err != nil:
			return err
		}
		said := "are distrusted"
		if o.Dry {
			said = "would be distrusted"
		}
		named := strings.Join(result.Consumers, ", ")
		text := "missing claims of " + named + " " + said
		if named == "" {
			text = "the store knows no leased consumer, guard, job or saga"
		}
		return s.Print(map[string]string{"consumer": named, "claims": said}, text)
	})
}
