package top

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// waitingView is something that needs an operator.
type waitingView struct {
	Rule  string      `json:"rule"`
	What  string      `json:"what"`
	Whose string      `json:"whose"`
	Count int64       `json:"count"`
	Since cli.Instant `json:"since"`
	// Next is the command that shows it, or how it can be fixed.
	Next    string `json:"next"`
	Runbook string `json:"runbook"`
}

// StuckCommand returns `oncebox stuck`.
func StuckCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "stuck", Short: "List what needs an operator, with the next command for each", Args: cli.NoArguments,
		Long: "List everything that needs an operator, with the next command to run; exit status 3 if anything\n" +
			"does. That is what `oncebox top` marks, including a missing relay or sweeper, and jobs that hang,\n" +
			"fail or have no process. --json adds the name of each rule, and its entry in the runbook.\n\n" +
			"For dead letters, SINCE is the time of the latest one. Messages that the broker refuses are listed\n" +
			"after a minute; until then, see `oncebox outbox parked`. Sagas without a runner are also listed\n" +
			"after a minute: either no runner has their version, or there are too few runners.\n\n" +
			"Deferred messages are listed if a dead letter holds their key, if no process has retried them for 5\n" +
			"minutes, if retries are 15 minutes behind, or if one has been deferred for an hour.\n\n" +
			"A group of a Postgres stream is listed once it has held back the clean-up for a day. For shorter and\n" +
			"harmless waits, see `oncebox sweep status`.",
	}
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ watched, _ []string) error {
		now, err := triage.Gather(ctx, s.Roles(), store.ReportsCurrent)
		if err != nil {
			return err
		}
		views := waiting(now)
		rows := cli.Table{{"WHAT", "WHOSE", "COUNT", "SINCE", "NEXT"}}
		for i := range views {
			one := &views[i]
			one.Next = s.Here(one.Next)
			rows = append(rows, []any{one.What, one.Whose, one.Count, one.Since, one.Next})
		}
		if err := s.Print(views, rows); err != nil || len(views) == 0 {
			return err
		}
		return cli.Found("these need an operator; NEXT says how to go on")
	})
}

// waiting returns what top marks, starting with what may cost money.
func waiting(now look) []waitingView {
	views := []waitingView{}
	for _, one := range now.Needs() {
		rule := one.Kind.Rule()
		views = append(views, waitingView{
			string(one.Kind), cmp.Or(one.Noun, rule.Noun, one.What), one.Whose, max(one.Count, 1), cli.Instant(one.Since), repair.Line(repair.ForNeed(one).Look), rule.URL(),
		})
	}
	return views
}
