package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
)

// topJobView is a job that runs on a schedule, as its processes have reported it within a day.
type topJobView struct {
	Name     string  `json:"job"`
	Schedule string  `json:"schedule"`
	Next     instant `json:"next"`
	NextIn   age     `json:"next_in_seconds"`
	// SeenAgo is the time since a process last reported the job.
	SeenAgo age `json:"seen_ago_seconds"`
	// LastAgo is when its last run ended, Took how long it ran, and LastFailed whether it has failed.
	LastAgo    age  `json:"last_ended_ago_seconds"`
	Took       age  `json:"last_took_seconds"`
	LastFailed bool `json:"last_failed"`
	// Runs counts all runs, and Failed those that failed.
	Runs    int          `json:"runs"`
	Failed  int          `json:"failed"`
	Running []topRunView `json:"running"`

	ended time.Time
	needy bool
}

type topRunView struct {
	For  instant `json:"for"`
	Host string  `json:"host"`
	Ago  age     `json:"began_ago_seconds"`
}

// jobs puts together what the processes of each job have reported. The latest report comes first.
func jobs(now look) []topJobView {
	views, needs := []topJobView{}, triage.OfJobs(now.whole.Now, now.reports)
	for _, one := range now.reports {
		says := one.Settings.Job
		if says == nil {
			continue
		}
		at := slices.IndexFunc(views, func(view topJobView) bool { return view.Name == one.Consumer.Name })
		if at < 0 {
			at = len(views)
			views = append(views, topJobView{
				Name: one.Consumer.Name, Schedule: says.Schedule, Next: instant(says.Next), NextIn: age(says.Next.Sub(now.whole.Now)),
				SeenAgo: since(now.whole.Now, one.At), Running: []topRunView{},
				needy: slices.ContainsFunc(needs, func(need triage.Need) bool { return need.Whose == one.Consumer.Name }),
			})
		}
		view := &views[at]
		view.Runs, view.Failed = view.Runs+says.Runs, view.Failed+says.Failed
		if last := says.Last; last.Ended.After(view.ended) {
			view.ended, view.LastAgo, view.LastFailed, view.Took = last.Ended, since(now.whole.Now, last.Ended), last.Failed, 0
			if !last.Began.IsZero() { // zero for a missed run
				view.Took = age(last.Ended.Sub(last.Began))
			}
		}
		if now.whole.Now.Sub(one.At) < triage.Silent {
			for _, run := range says.Running {
				view.Running = append(view.Running, topRunView{instant(run.For), says.Host, since(now.whole.Now, run.Began)})
			}
		}
	}
	slices.SortFunc(views, func(a, b topJobView) int { return strings.Compare(a.Name, b.Name) })
	return views
}

// tableOf is the table of jobs.
func tableOf(jobs []topJobView) table {
	rows := table{{"", "JOB", "NEXT IN", "LAST", "TOOK", "FAILED", "RUNNING"}}
	for _, one := range jobs {
		mark, next, running := "", one.NextIn.String(), "-"
		if one.needy {
			mark = attention
		}
		switch {
		case one.SeenAgo >= age(triage.Silent):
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
