package triage

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// longGone is how long a job can be due without a process before it counts as retired, as a consumer does.
const longGone = 30 * day

// OfJobs returns the needs of scheduled jobs, sorted by name. reports must be sorted newest first.
func OfJobs(now time.Time, reports []store.Reported) (needs []Need) {
	jobs := make(map[string][]store.Reported)
	for _, one := range reports {
		if one.Settings.Job != nil {
			jobs[one.Consumer.Name] = append(jobs[one.Consumer.Name], one)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(jobs)) {
		if said := jobs[name]; !Retired(now, said[0]) {
			needs = append(needs, ofJob(now, name, said)...)
		}
	}
	return needs
}

// Job is a scheduled job, as its processes have reported it.
type Job struct {
	Name, Schedule string
	// Next is its next time, as of Seen, which is that of its latest report.
	Next, Seen time.Time
	// Last is the run that has ended last, or zero. One that was missed has not begun.
	Last store.JobRun
	// Runs counts those that its processes have finished, and Failed the failures among them.
	Runs, Failed int
	Running      []Run
	// Retrying is as in [store.JobReport].
	Retrying time.Time
	Retired  bool
}

// Run is one that is under way.
type Run struct {
	store.JobRun
	Host string
}

// JobsOf puts together what the processes of each job have reported, sorted by name. reports must be sorted newest first.
func JobsOf(now time.Time, reports []store.Reported) (jobs []Job) {
	for _, one := range reports {
		says := one.Settings.Job
		if says == nil {
			continue
		}
		at, known := slices.BinarySearchFunc(jobs, one.Consumer.Name, func(job Job, name string) int { return cmp.Compare(job.Name, name) })
		if !known {
			jobs = slices.Insert(jobs, at, Job{Name: one.Consumer.Name, Schedule: says.Schedule, Next: says.Next, Seen: one.At, Retired: Retired(now, one)})
		}
		job := &jobs[at]
		job.Runs, job.Failed = job.Runs+says.Runs, job.Failed+says.Failed
		if says.Last.Ended.After(job.Last.Ended) {
			job.Last = says.Last
		}
		if now.Sub(one.At) < Silent {
			job.Retrying = earlier(job.Retrying, says.Retrying)
			for _, run := range says.Running {
				job.Running = append(job.Running, Run{run, says.Host})
			}
		}
	}
	return jobs
}

// FindInterrupted sets Interrupted, once Whole and Reports are set.
func (f *Facts) FindInterrupted(ctx context.Context, st *roles.Store) error {
	records := st.RecordLister
	f.Interrupted = make(map[string]bool)
	for _, one := range f.Whole.Consumers {
		isJob := func(report store.Reported) bool {
			return report.Consumer.Name == one.Name && report.Settings.Job != nil
		}
		if records == nil || one.Stuck+one.Unresolved == 0 || !slices.ContainsFunc(f.Reports, isJob) {
			continue
		}
		runs, err := records.ListRecords(ctx, store.RecordQuery{Consumer: one.Name, Which: store.ChooseUnresolved}, mostRuns)
		if err != nil {
			return err
		}
		f.Interrupted[one.Name] = len(runs) < mostRuns && !slices.ContainsFunc(runs, func(run store.RecordState) bool { return len(run.Calls) > 0 })
	}
	return nil
}

// mostRuns is the largest page of [store.RecordLister].
const mostRuns = 1000

// ofJobs is [OfJobs] with the interrupted runs, which count as failed until an operator has decided about them.
func (f Facts) ofJobs() []Need {
	needs := OfJobs(f.Whole.Now, f.Reports)
	for _, one := range f.Whole.Consumers {
		if f.Interrupted[one.Name] && !one.Shadow {
			needs = slices.DeleteFunc(needs, func(other Need) bool { return other.Kind == JobFailed && other.Whose == one.Name })
			needs = append(needs, Need{
				Kind: JobFailed, Whose: one.Name, What: "a run was interrupted, and may be half done", Interrupted: true,
			})
		}
	}
	return needs
}

// Retired reports whether a job is out of use, given its latest report.
func Retired(now time.Time, latest store.Reported) bool {
	says := latest.Settings.Job
	return says.Retired || now.Sub(latest.At) > longGone && now.Sub(says.Next) > longGone
}

func ofJob(now time.Time, name string, said []store.Reported) (needs []Need) {
	latest, silent := said[0].Settings.Job, now.Sub(said[0].At)
	unfinished := len(latest.Running) > 0 || !latest.Retrying.IsZero()
	if JobAbandoned.exceeded(silent) && (latest.Next.Before(now) || unfinished) {
		needs = append(needs, JobAbandoned.state(name, said[0].At, Age(silent)))
	}
	var hanging, retrying time.Time
	var last store.JobRun
	for _, one := range said {
		says := one.Settings.Job
		if says.Last.Ended.After(last.Ended) {
			last = says.Last
		}
		if alive(now, one) {
			hanging, retrying = earlier(hanging, overdue(now, says.Running)), earlier(retrying, says.Retrying)
		}
	}
	if !hanging.IsZero() {
		needs = append(needs, JobHanging.state(name, hanging, Age(now.Sub(hanging))))
	}
	if !retrying.IsZero() && JobRetrying.exceeded(now.Sub(retrying)) {
		needs = append(needs, JobRetrying.state(name, retrying, Age(now.Sub(retrying))))
	}
	if last.Failed {
		failed := JobFailed.state(name, last.Ended)
		failed.RunFor = last.For
		needs = append(needs, failed)
	}
	return needs
}

// overdue returns when the first of the runs that take too long began, or zero.
func overdue(now time.Time, running []store.JobRun) (began time.Time) {
	for _, one := range running {
		if !one.Overdue.IsZero() && now.After(one.Overdue) {
			began = earlier(began, one.Began)
		}
	}
	return began
}

// earlier returns the earlier of two times, where zero stands for none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
