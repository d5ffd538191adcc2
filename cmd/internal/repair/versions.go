package repair

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// VersionsCommand returns `oncebox versions`.
func VersionsCommand() *cobra.Command {
	versions := &cobra.Command{Use: "versions", Short: "List entities with stale messages, and reset their versions"}
	versions.AddCommand(listStaleCommand(), resetVersionsCommand())
	return versions
}

type staleView struct {
	Entity   string      `json:"entity"`
	Consumer string      `json:"consumer"`
	Applied  int64       `json:"applied"`
	Version  int64       `json:"latest"`
	Messages int64       `json:"messages"`
	FirstAt  cli.Instant `json:"first_at"`
	LastAt   cli.Instant `json:"last_at"`
}

func listStaleCommand() *cobra.Command {
	var which store.StaleQuery
	var limit int
	command := &cobra.Command{
		Use: "list", Short: "List entities whose latest messages were all stale", Args: cli.NoArguments,
		Long: "List entities whose latest messages were all stale, the latest first. An entity is shown by its digest,\n" +
			"as in the consumer's log. APPLIED is its version, and LATEST that of its latest message; a time is in\n" +
			"microseconds since 1970.\n\n" +
			"A few stale messages are late events. If they go on, the applied version is too high: reset it.",
	}
	command.Flags().StringVar(&which.Consumer, "consumer", "", "only entities of this consumer")
	command.Flags().Int64Var(&which.Messages, "at-least", 1, "only entities with so many stale messages in a row")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of entities, up to 1000")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Staleness, _ []string) error {
		if limit < 1 || limit > 1000 {
			return cli.WrongUse("--limit is not between 1 and 1000")
		}
		if err := s.Knows(ctx, which.Consumer); err != nil {
			return err
		}
		all, err := st.StaleEntities(ctx, which, limit)
		if err != nil {
			return err
		}
		views, rows := []staleView{}, cli.Table{{"ENTITY", "CONSUMER", "APPLIED", "LATEST", "STALE", "FIRST", "LAST"}}
		for _, one := range all {
			v := staleView{dedup.ClaimID(one.Entity).String(), one.Consumer, one.Applied, one.Version, one.Messages, cli.Instant(one.FirstAt), cli.Instant(one.LastAt)}
			views, rows = append(views, v), append(rows, []any{v.Entity, v.Consumer, v.Applied, v.Version, v.Messages, v.FirstAt, v.LastAt})
		}
		return s.Print(views, rows)
	})
}

func resetVersionsCommand() *cobra.Command {
	var consumer string
	var all bool
	command := &cobra.Command{
		Use: "reset [entity]", Short: "Forget the applied version of an entity, or of all of a consumer", Args: cobra.MaximumNArgs(1),
		Long: "Forget the applied version of an entity, or with --all of every entity of a consumer.\n\n" +
			"The next message of each runs whatever its version, even a late one. Messages that were acked as\n" +
			"stale don't return: have their sender send the current state in a new message.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "the consumer (required)")
	command.Flags().BoolVar(&all, "all", false, "reset every entity of the consumer")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ store.Staleness, o cli.Order, args []string) (err error) {
		action := repair.ResetVersions{Order: orderOf(o), Consumer: consumer, All: all}
		switch {
		case consumer == "":
			return cli.WrongUse("--consumer is missing")
		case all == (len(args) > 0):
			return cli.WrongUse("name an entity, or use --all")
		case !all:
			if action.Entity, err = dedup.ParseClaimID(args[0]); err != nil || action.Entity == [16]byte{} {
				return cli.WrongUse("the argument is not the digest of an entity, which `oncebox versions list` shows")
			}
		}
		if err := s.Knows(ctx, consumer); err != nil {
			return err
		}
		count, err := cli.Perform(ctx, s, action, o.Dry)
		if err != nil {
			return err
		}
		said := "reset: "
		if o.Dry {
			said = "would be reset: "
		}
		return s.Print(map[string]any{"consumer": consumer, "versions": count, "dry_run": o.Dry}, said+cli.Counted(int(count), "version"))
	})
}
