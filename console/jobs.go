package console

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/internal/triage"
)

// job is a row of the page Jobs.
type job struct {
	triage.Job
	// Outcome is that of its last run, which Story leads to. Coming says when the next one is.
	Outcome, Coming pace
	Story           string
	// Rerun is the command for a run that has failed.
	Rerun string
}

func (v *visit) jobs(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	var rows []job
	for _, one := range l.Jobs {
		row := job{Job: one, Outcome: outcomeOf(one), Coming: comingOf(one, l.Now)}
		if claim, err := dedup.NewClaimID(one.Name, jobrun.Key(one.Last.For)); err == nil && !one.Last.Began.IsZero() {
			row.Story = link("story", "id", claim.String())
		}
		if one.Last.Failed && !one.Retired {
			row.Rerun = v.order(repair.RunJob{Job: one.Name, At: one.Last.For})
		}
		rows = append(rows, row)
	}
	return v.show(ctx, "jobs", page{Title: headline(int64(len(rows)), "job"), Commands: []string{v.command("jobs")}, Body: rows})
}

func outcomeOf(one triage.Job) pace {
	last := one.Last
	switch {
	case last.Ended.IsZero():
		return pace{"wait", "No run has ended yet", ""}
	case last.Failed && last.Began.IsZero():
		return pace{"warn", "The run for " + when(last.For) + " was missed, or could not begin", ""}
	}
	detail := "ended " + when(last.Ended)
	if !last.Began.IsZero() {
		detail += ", after " + triage.Age(max(last.Ended.Sub(last.Began), time.Millisecond))
	}
	if last.Failed {
		return pace{"warn", "The run for " + when(last.For) + " has failed", detail}
	}
	return pace{"done", "The run for " + when(last.For) + " has succeeded", detail}
}

func comingOf(one triage.Job, now time.Time) pace {
	switch {
	case one.Retired:
		return pace{"stay", "Retired", ""}
	case now.Sub(one.Seen) >= triage.Silent && one.Next.Before(now):
		return pace{"warn", "The run for " + when(one.Next) + " has not happened", "no process has had it since " + when(one.Seen)}
	case now.Sub(one.Seen) >= triage.Silent:
		return pace{"warn", "No process has it", "the next run is for " + when(one.Next)}
	case len(one.Running) > 0:
		first := slices.MinFunc(one.Running, func(a, b triage.Run) int { return a.Began.Compare(b.Began) })
		return pace{"go", "The run for " + when(first.For) + " is under way", "on " + first.Host + ", begun " + ago(now, first.Began)}
	case !one.Retrying.IsZero():
		return pace{"warn", "A run is being retried", "since " + when(one.Retrying)}
	case one.Next.IsZero():
		return pace{"stay", "No further run", ""}
	}
	return pace{"wait", "Next run " + when(one.Next), ""}
}
