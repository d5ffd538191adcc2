package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// JobsCommand returns `oncebox jobs`.
func JobsCommand() *cobra.Command {
	jobs := &cobra.Command{Use: "jobs", Short: "Retire scheduled jobs"}
	jobs.AddCommand(retireJobCommand())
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
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st retiring, o cli.Order, args []string) error {
		reports, err := st.FindReports(ctx, args[0], store.ReportsDistinct)
		if err != nil {
			return err
		}
		latest := slices.IndexFunc(reports, func(one store.Reported) bool { return one.Settings.Job != nil && one.Consumer.Name == args[0] })
		if latest < 0 {
			return fmt.Errorf("%w; `oncebox top` lists the jobs", store.ErrNoJob)
		}
		if last := reports[latest]; !last.Settings.Job.Retired && time.Since(last.At) < triage.Silent {
			s.Note("a process had this job moments ago. If it still runs, the job goes on and is no longer retired")
		}
		said := "is retired"
		if o.Dry {
			said = "would be retired"
		} else if err := st.RetireJob(ctx, args[0], o.Who, o.Why); err != nil {
			return err
		}
		return s.Print(map[string]string{"job": args[0], "state": said}, cli.Printable(args[0])+" "+said)
	})
}
