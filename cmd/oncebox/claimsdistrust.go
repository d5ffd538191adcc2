package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

func distrustClaimsCommand() *cobra.Command {
	var consumer, until string
	command := &cobra.Command{
		Use: "distrust", Short: "Declare that a consumer's claims may be missing, as after restoring a backup", Args: noArguments,
		Long: "Declare that a consumer's claims may be missing, as after restoring a backup.\n\n" +
			"An earlier message without a claim may already have been handled. Instead of running it, the\n" +
			"consumer keeps it for an operator or calls its reconciler. This cannot be undone.\n\n" +
			"Running consumers need no restart: a leased one obeys at once, a transactional one within a minute.\n" +
			"This also holds with Expired: dedup.NewGeneration. Messages need the broker's timestamps.\n" +
			"To allow for its clock, those from the minute after --until count as earlier too.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "the consumer (required)")
	command.Flags().StringVar(&until, "until", "", "time before which claims may be missing, as in 2026-01-02T15:04:05Z (default now)")
	return changes(command, func(ctx context.Context, s *session, o order, _ []string) error {
		asked := store.DistrustOrder{Consumer: consumer, Who: o.who, Why: o.why}
		if consumer == "" {
			return wrongUse("--consumer is missing")
		}
		if until != "" {
			var err error
			if asked.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
				return wrongUse("--until is no time as in 2026-01-02T15:04:05Z")
			}
		}
		said := "are distrusted"
		if o.dry {
			said = "would be distrusted"
		} else if err := s.store.Distrust(ctx, asked); err != nil {
			return err
		}
		return s.print(map[string]string{"consumer": consumer, "claims": said}, "missing claims of "+consumer+" "+said)
	})
}
