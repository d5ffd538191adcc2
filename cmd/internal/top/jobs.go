package top

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// ListsJobs makes a command print the jobs, as `oncebox top` does.
func ListsJobs(command *cobra.Command) *cobra.Command {
	return cli.Lists(cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Watched, _ []string) (err error) {
		var now look
		if now.Reports, err = triage.ReportsOf(ctx, s.Roles(), "", store.ReportsAll); err != nil {
			return err
		}
		if now.Whole, err = st.Overview(ctx); err != nil {
			return err
		}
		views := jobs(now)
		return s.Print(views, tableOf(views))
	}))
}

// topJobView is a job that runs on a schedule, as its processes have reported it within a day.
type topJobView struct {
	Name     string      `json:"job"`
	Schedule string      `json:"schedule"`
	Next     cli.Instant `json:"next"`
	NextIn   cli.Age     `json:"next_in_seconds"`
	// SeenAgo is the time since a process last reported the job.
	SeenAgo cli.Age `json:"seen_ago_seconds"`
	// LastAgo is when its last run ended, Took how long it ran, and LastFailed whether it has failed.
	LastAgo    cli.Age `json:"last_ended_ago_seconds"`
	Took       cli.Age `json:"last_took_seconds"`
	LastFailed bool    `json:"last_failed"`
	// Runs counts all runs, and Failed those that failed.
	Runs    int          `json:"runs"`
	Failed  int          `json:"failed"`
	Running []topRunView `json:"running"`
	// Retired means that it is no longer meant to run.
	Retired bool `json:"retired,omitempty"`

	needy bool
}

type topRunView struct {
	For  cli.Instant `json:"for"`
	Host string      `json:"host"`
	Ago  cli.Age     `json:"began_ago_seconds"`
}

// jobs returns those of a look, by name.
func jobs(now look) []topJobView {
	views, at := []topJobView{}, now.Whole.Now
	needs := triage.OfJobs(at, now.Reports)
	for _, one := range triage.JobsOf(at, now.Reports) {
		view := topJobView{
			Name: one.Name, Schedule: one.Schedule, Next: cli.Instant(one.Next), NextIn: cli.Age(one.Next.Sub(at)), SeenAgo: cli.Since(at, one.Seen),
			LastAgo: cli.Since(at, one.Last.Ended), Took: cli.Since(one.Last.Ended, one.Last.Began), LastFailed: one.Last.Failed,
			Runs: one.Runs, Failed: one.Failed, Running: []topRunView{}, Retired: one.Retired,
			needy: slices.ContainsFunc(needs, func(need triage.Need) bool { return need.Whose == one.Name }),
		}
		for _, run := range one.Running {
			view.Running = append(view.Running, topRunView{cli.Instant(run.For), run.Host, cli.Since(at, run.Began)})
		}
		views = append(views, view)
	}
	return views
}

// tableOf is the table of jobs.
func tableOf(jobs []topJobView) cli.Table {
	rows := cli.Table{{"", "JOB", "NEXT IN", "LAST", "TOOK", "FAILED", "RUNNING"}}
	for _, one := range jobs {
		mark, next, running := "", one.NextIn.String(), "-"
		if one.needy {
			mark = attention
		}
		switch {
		case one.Retired:
			next = "retired"
		case one.SeenAgo >= cli.Age(triage.Silent):
			next = "no process"
		case one.NextIn < 0:
			next = "due"
		}
		if len(one.Running) > 0 {
			longest := slices.MaxFunc(one.Running, func(a, b topRunView) int { return int(a.Ago - b.Ago) })
			running = fmt.Sprintf("for %v on %s", longest.Ago, longest.Host)
			if more := len(one.Running) - 1; more > 0 {
				running += fmt.Sprintf(", and %d more", more)
			}
		}
		rows = append(rows, []any{mark, one.Name, next, one.LastAgo, one.Took, fmt.Sprintf("%d of %d", one.Failed, one.Runs), running})
	}
	return rows
}
