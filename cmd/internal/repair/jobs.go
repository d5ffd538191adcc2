package repair

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// JobsCommand returns `oncebox jobs`, to which package top adds the list.
func JobsCommand() *cobra.Command {
	jobs := &cobra.Command{
		Use: "jobs", Short: "List scheduled jobs with their last runs; run or retire one",
		Long: "List scheduled jobs with their last runs; run or retire one.\n\n" +
			"LAST is how long ago the last run has ended, and ! marks a job that needs an operator. FAILED counts\n" +
			"the runs of the processes of about the last day.",
	}
	jobs.AddCommand(runJobCommand(), retireJobCommand())
	return jobs
}

// retiring is a store that also knows which jobs there are.
type retiring interface {
	store.Retiring
	store.ReportFinder
}

func retireJobCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "retire <job>", Short: "Declare that a job is no longer meant to run", Args: cobra.ExactArgs(1),
		Long: "Declare that a job is no longer meant to run, so that it needs no operator.\n\n" +
			"This stops nothing: first remove the job from its program. A process that still has the job, or has\n" +
			"it again, takes the declaration back within a minute. The job's records and progress are kept.",
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ retiring, o cli.Order, args []string) error {
		retired, err := cli.Perform(ctx, s, repair.RetireJob{Order: orderOf(o), Job: args[0]}, o.Dry)
		if err != nil {
			return err
		}
		if retired.MayStillRun {
			s.Note("a process had this job moments ago. If it still runs, the job goes on and is no longer retired")
		}
		said := "is retired"
		if o.Dry {
			said = "would be retired"
		}
		return s.Print(map[string]string{"job": args[0], "state": said}, cli.Printable(args[0])+" "+said)
	})
}

// runningJobs is what it takes to ask for a run.
type runningJobs interface {
	store.Base
	store.Records
	store.RecordLister
	store.Resolver
	store.ReportFinder
}

func runJobCommand() *cobra.Command {
	var asked string
	command := &cobra.Command{
		Use: "run <job>", Short: "Run a job now, or again for a time that has failed", Args: cobra.ExactArgs(1),
		Long: "Run a job now, or again for a time that has failed.\n\n" +
			"A process that has the job begins the run within 20 seconds, or after a run that is under way. The run has all\n" +
			"of the job's attempts. A time that has succeeded is refused, and so is one whose calls to a provider may have had an effect.",
	}
	command.Flags().StringVar(&asked, "at", "", "the time that the run is for, as in 2026-01-02T02:30:00Z (default now)")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ runningJobs, o cli.Order, args []string) error {
		at, err := cli.TimeFlag("at", asked)
		if err != nil {
			return err
		}
		run, err := cli.Perform(ctx, s, repair.RunJob{Order: orderOf(o), Job: args[0], At: at}, o.Dry)
		if err != nil {
			return err
		}
		said := "will run"
		if o.Dry {
			said = "would run"
		}
		if run.Unattended > 0 {
			s.Note("no process has had this job for %v. The run waits for one", cli.Age(run.Unattended))
		}
		view := map[string]any{"job": args[0], "for": cli.Instant(run.At), "claim": run.Next.Claim.String(), "state": said}
		return s.Print(view, fmt.Sprintf("%s %s for %v; see %s", cli.Printable(args[0]), said, cli.Instant(run.At), s.Here(repair.Line(run.Next))))
	})
}
