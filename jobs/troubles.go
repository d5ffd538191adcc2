package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

const (
	// overrun is how long a run may hold up a scheduled time before it counts as hanging.
	overrun = 15 * time.Minute
	// overlapped is how many scheduled times a run may outlast with Config.Overlap.
	overlapped = 3
	// refusalLasts is how long a refusal counts while the next try is running: longer than most calls take to time out.
	refusalLasts = 5 * time.Minute
)

// troubles is what a process remembers of a job that does not run when it should.
type troubles struct {
	blocked  bool        // a time waits, and that was logged
	hanging  []time.Time // the times of this process's runs that were logged as overdue
	refusals map[dedup.ClaimID]refusal
}

// refusal is when a process has first and last seen a run wait after a failure that used no attempt.
type refusal struct{ first, last time.Time }

// overdue returns from when on a run counts as hanging, or zero for never.
func (j *Job) overdue(began time.Time) time.Time {
	switch {
	case j.config.WarnAfter < 0:
		return time.Time{}
	case j.config.WarnAfter > 0:
		return began.Add(j.config.WarnAfter)
	}
	next := j.schedule.next(began)
	for n := 1; j.config.Overlap && n < overlapped; n++ {
		next = j.schedule.next(next)
	}
	return next.Add(overrun)
}

// logTroubles logs once that a time has been blocked for a while, and once for each run of this process that hangs.
func (w *watch) logTroubles(ctx context.Context, now time.Time, waiting bool) {
	if !waiting {
		w.troubles.blocked = false
	} else if due := w.schedule.next(w.through); !w.troubles.blocked && now.Sub(due) > onTime {
		w.troubles.blocked = true
		w.config.Logger.InfoContext(ctx, "time of a job is blocked: an earlier run has not ended", "job", w.config.Name, "for", due)
	}
	w.mu.Lock()
	running := slices.Clone(w.says.Running)
	w.mu.Unlock()
	var hanging []time.Time
	for _, one := range running {
		if one.Overdue.IsZero() || !now.After(one.Overdue) {
			continue
		}
		if hanging = append(hanging, one.For); !slices.ContainsFunc(w.troubles.hanging, one.For.Equal) {
			facts := []any{"job", w.config.Name, "for", one.For, "running", now.Sub(one.Began).Round(time.Second).String()}
			w.config.Logger.WarnContext(ctx, "run of a job seems to hang",
				append(facts, w.roles.Next("records", "list", "--status", "processing", "--consumer", w.config.Name)...)...)
		}
	}
	w.troubles.hanging = hanging
}

// noteRefusals updates since when a run is being refused, given the job's runs that have not ended.
func (w *watch) noteRefusals(records []store.RecordState) {
	var since time.Time
	refusals := make(map[dedup.ClaimID]refusal)
	for _, one := range records {
		seen, known := w.troubles.refusals[one.ClaimID]
		switch {
		case refused(one) && known:
			seen.last = one.Now
		case refused(one):
			seen = refusal{one.Now, one.Now}
		case !known || one.Now.Sub(seen.last) > refusalLasts:
			continue
		}
		if refusals[one.ClaimID] = seen; since.IsZero() || seen.first.Before(since) {
			since = seen.first
		}
	}
	w.troubles.refusals = refusals
	w.mu.Lock()
	defer w.mu.Unlock()
	w.says.Retrying = since
}
