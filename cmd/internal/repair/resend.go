package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
)

// outageGroup identifies a group of dead letters or dead messages with one cause.
type outageGroup struct {
	// Consumer is empty for relays.
	Consumer string `json:"consumer,omitempty"`
	Topic    string `json:"topic"`
	Cause    string `json:"cause"`
}

type groupView struct {
	outageGroup
	Messages int `json:"messages"`
}

// resendView is what became of dead letters and dead messages caused by an outage.
type resendView struct {
	lettersView
	Groups []groupView `json:"groups"`
	// Skipped counts skipped outbox messages that were not resent. Others counts failures not caused by an outage.
	Skipped int `json:"skipped"`
	Others  int `json:"others"`
}

// ResendCommand returns `oncebox resend`.
func ResendCommand() *cobra.Command {
	var action repair.Resend
	var rate float64
	command := &cobra.Command{
		Use: "resend", Short: "Resend the dead letters and dead messages of a passing fault", Args: cli.NoArguments,
		Long: "Resend the dead letters and dead messages of a passing fault: a missing grant, a locked table, a\n" +
			"pooler, a read-only database, a full stream, a recreated topic or a Redis replica.\n\n" +
			"It selects dead letters of class exhausted, and dead outbox messages, by their stored errors. Start\n" +
			"with --dry-run, and fix each CAUSE first.\n\n" +
			"Letters are sent as by `oncebox dead redrive`: an intent that has taken effect is refused. Unless its\n" +
			"consumer defers messages, every consumer of the topic gets the message.\n" +
			"Other consumers of oncebox ack it without running. Outbox messages are sent as by\n" +
			"`oncebox outbox retry`, with their original ids.",
	}
	flags := command.Flags()
	flags.StringVar(&action.Topic, "topic", "", "only messages of this topic")
	flags.BoolVar(&action.Skipped, "skipped", false, "also resend outbox messages that an operator or relay skipped; they arrive out of order")
	flags.BoolVar(&action.Anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	flags.Float64Var(&rate, "rate", 50, "maximum letters per second")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ redriveStore, o cli.Order, _ []string) error {
		action.Order = orderOf(o)
		run, err := action.Start(ctx, s.Roles(), o.Dry)
		if err != nil {
			return explainNoRelay(s, err)
		}
		if err := (letterPace{s, o.Dry, rate}).steps(ctx, run.LetterRun); err != nil {
			return err
		}
		if err := run.Finish(ctx); err != nil {
			return fmt.Errorf("after %s: %w", cli.Counted(run.Result.Done, "message"), err)
		}
		return printResent(s, run, o.Dry)
	})
}

func printResent(s *cli.Session, run *repair.ResendRun, dry bool) error {
	view := resendView{viewOfRun(run.LetterRun, dry), []groupView{}, run.Skipped, run.Others}
	for outage, messages := range run.Sent {
		view.Groups = append(view.Groups, groupView{outageGroup(outage), messages})
	}
	slices.SortFunc(view.Groups, func(a, b groupView) int {
		return cmp.Or(cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Cause, b.Cause))
	})
	rows, parts := cli.Table{{"FAILED IN", "TOPIC", "CAUSE", "MESSAGES"}}, []any(nil)
	for _, one := range view.Groups {
		rows = append(rows, []any{cmp.Or(one.Consumer, "(relay)"), cli.OrDash(one.Topic), repair.PlainCause(one.Cause), one.Messages})
	}
	if view.Skipped > 0 {
		s.Note("%s skipped, by people or relays: later messages of the same key have gone on; see --skipped", cli.Agreeing(view.Skipped, "more was", "more were"))
	}
	if view.Others > 0 {
		s.Note("%d more failed for other reasons; see `oncebox dead list --reasons` and `oncebox outbox parked --dead`", view.Others)
	}
	if len(rows) > 1 {
		parts = append(parts, rows)
	}
	return view.print(s, "sent again", view, parts...)
}
