package jobs

import (
	"context"
	cryptorand "crypto/rand"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/store"
)

// watch is a process's state for a job that it runs. All times are by the store's clock.
type watch struct {
	*Job
	outage  logs.Outage
	refusal logs.Tally

	// through is the time up to which every scheduled run was started by some process, or skipped. It is
	// zero until start has run.
	through time.Time
	// reported is the time of the last report. It is zero until a change of the status has been stored.
	reported time.Time
	// doubted is since when a lease has seemed too long, by this machine's clock; see shortenLeases.
	doubted  time.Time
	process  [16]byte
	troubles troubles

	running sync.WaitGroup
	news    chan struct{} // a run here has begun or ended

	mu      sync.Mutex // guards the rest, which runs use
	clock   time.Time  // the last reading of the store's clock; asked is its local time
	asked   time.Time
	says    store.JobReport
	changed bool // since it was reported
}

func newWatch(j *Job) *watch {
	w := &watch{Job: j, news: make(chan struct{}, 1)}
	_, _ = cryptorand.Read(w.process[:]) // never fails
	w.says.Schedule = j.schedule.String()
	w.says.Host, _ = os.Hostname()
	return w
}

// look starts the runs that are due, and returns the time until the next poll.
func (w *watch) look(ctx context.Context) (pause time.Duration, err error) {
	now, err := ask(ctx, w.store.Now)
	if err != nil {
		return 0, err
	}
	if w.through.IsZero() {
		if err := w.start(ctx, now); err != nil {
			return 0, err
		}
	}
	if w.catch(now) {
		w.reported = time.Time{}
	}
	next := now.Add(w.pace.clock)
	if again, err := w.resume(ctx); err != nil {
		return 0, err
	} else if !again.IsZero() && again.Before(next) {
		next = again
	}
	waiting, err := w.begin(ctx, now)
	if err != nil {
		return 0, err
	}
	w.logTroubles(ctx, now, waiting)
	if now.Sub(w.reported).Abs() >= w.pace.report {
		if err := w.report(ctx, now); err != nil {
			return 0, err
		}
	}
	if due := w.schedule.next(now); due.Before(next) && !waiting { // a run of this process wakes us when it ends
		next = due
	}
	pause = max(0, next.Sub(now))
	if waiting { // jitter, in case the other process is waiting for this one
		pause -= rand.N(pause/2 + 1)
	}
	return pause, nil
}

// askTimeout bounds a store call, which could hang forever after a network partition.
const askTimeout = 30 * time.Second

func ask[T any](ctx context.Context, question func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return question(ctx)
}

// start loads the job's progress from its last report. A new job or a changed schedule starts from now.
func (w *watch) start(ctx context.Context, now time.Time) error {
	reports, err := ask(ctx, w.ownReports)
	if err != nil {
		return err
	}
	w.through = now
	if len(reports) == 0 {
		return nil
	}
	if says := reports[0].Settings.Job; says.Schedule == w.says.Schedule && !says.Through.IsZero() {
		w.through = says.Through
	}
	last := slices.MaxFunc(reports, func(a, b store.Reported) int { return a.Settings.Job.Last.Ended.Compare(b.Settings.Job.Last.Ended) })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.says.Last = last.Settings.Job.Last // a failure must outlive the report of its process
	return nil
}

// ownReports returns the job's reports, newest first.
func (w *watch) ownReports(ctx context.Context) ([]store.Reported, error) {
	foreign := func(one store.Reported) bool { return one.Consumer.Name != w.config.Name || one.Settings.Job == nil }
	if finder := w.roles.ReportFinder; finder != nil {
		reports, err := finder.FindReports(ctx, w.config.Name, store.ReportsCurrent)
		return slices.DeleteFunc(reports, foreign), err
	}
	page, err := w.store.Reports(ctx, mostListed)
	full := len(page) == mostListed
	if page = slices.DeleteFunc(page, foreign); err != nil || !full || len(page) > 0 {
		return page, err
	}
	// Its report may be beyond the page. It had then come about as far as the time of that report.
	whole, err := w.store.Overview(ctx)
	for _, one := range whole.Consumers {
		if one.Name == w.config.Name && !one.SeenAt.IsZero() {
			says := &store.JobReport{Schedule: w.says.Schedule, Through: one.SeenAt}
			return []store.Reported{{Report: store.Report{Settings: store.Settings{Job: says}}}}, err
		}
	}
	return nil, err
}

// mostListed is the largest page that a store returns.
const mostListed = 1000

// processing are the job's runs that have not ended.
func (w *watch) processing(ctx context.Context) ([]store.RecordState, error) {
	return ask(ctx, func(ctx context.Context) ([]store.RecordState, error) {
		return w.store.ListRecords(ctx, store.RecordQuery{Consumer: w.config.Name, Which: store.ChooseProcessing}, mostListed)
	})
}

// resume retries runs that failed, were interrupted or lost their process, including those of an older
// schedule. It returns the time of the next retry, or zero.
func (w *watch) resume(ctx context.Context) (next time.Time, err error) {
	records, err := w.processing(ctx)
	if err == nil {
		w.noteRefusals(records)
		err = w.shortenLeases(ctx, records)
	}
	slices.SortFunc(records, func(a, b store.RecordState) int { return a.CreatedAt.Compare(b.CreatedAt) })
	for i, one := range records {
		replaced := w.config.CatchUp != All && !w.config.Overlap && refused(one) && slices.ContainsFunc(records[i+1:], refused)
		again := one.Record.LockedUntil.Add(w.pace.clock)
		if again.After(one.Now) && !replaced {
			if next.IsZero() || again.Before(next) {
				next = again
			}
			continue
		}
		left, err := ask(ctx, func(ctx context.Context) (*store.HeldRecord, error) { return w.store.Find(ctx, one.ClaimID, "") })
		if err != nil {
			return next, err
		}
		if left == nil || !left.Silent && !replaced && left.Record.LockedUntil.Add(delayIn(left.Reason)).After(left.Now) {
			continue
		}
		at, err := timeOf(left)
		if err != nil {
			continue // it is no run of a job
		}
		if _, err := w.claim(ctx, plan{at: w.schedule.local(at), replaced: replaced, seen: left.Record.LockVersion}); err != nil {
			return next, err
		}
	}
	return next, err
}

// refused reports whether a run awaits a retry because a server refused its last attempt. That may last for
// days; the latest such run then replaces the earlier ones.
func refused(one store.RecordState) bool {
	return one.Record.Released && one.Attempts == 0 && one.Reason != jobrun.Asked && !strings.Contains(one.Reason, errBeside.Error())
}

// begin starts the runs scheduled after w.through, until none is due or an earlier run blocks them.
func (w *watch) begin(ctx context.Context, now time.Time) (waiting bool, err error) {
	for {
		due := w.due(now)
		if due.at.IsZero() {
			w.through = now // safe even if the database's clock went back: started runs have their claims
			return false, nil
		}
		found, err := w.claim(ctx, due)
		if err != nil || found == waits {
			return true, err
		}
		w.through = due.at
	}
}

// plan is what to do next.
type plan struct {
	// at is the time that is due; zero when none is.
	at time.Time
	// passed counts the earlier scheduled times that this run replaces.
	passed int
	// missed means that the run is later than MaxLate.
	missed bool
	// late marks a catch-up run.
	late bool
	// replaced means that a later run replaces this one.
	replaced bool
	// seen is the lock version of the record whose retry is due; zero for a first try.
	seen int64
}

// due plans the next run after w.through.
func (w *watch) due(now time.Time) plan {
	first := w.schedule.next(w.through)
	if first.IsZero() || first.After(now) {
		return plan{}
	}
	var tooLate time.Time // what is before it is missed
	if w.config.MaxLate > 0 {
		tooLate = now.Add(-w.config.MaxLate)
	}
	at := first
	switch {
	case w.config.CatchUp != All:
		at = w.schedule.latest(now)
	case first.Before(tooLate):
		at = w.schedule.latest(tooLate.Add(-time.Nanosecond))
	}
	due := plan{at: at, missed: at.Before(tooLate), late: now.Sub(at) > onTime}
	for one := first; one.Before(at) && due.passed < manyPassed; one = w.schedule.next(one) {
		due.passed++
	}
	return due
}

// manyPassed is where counting stops.
const manyPassed = 1000

// catch records the store's time, and reports whether a run has changed the job's status since the last call.
func (w *watch) catch(now time.Time) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clock, w.asked = now, time.Now()
	changed, w.changed = w.changed, false
	return changed
}

// note updates the job's status and triggers a report. now is an estimate of the store's time.
func (w *watch) note(change func(now time.Time)) {
	w.mu.Lock()
	change(w.clock.Add(time.Since(w.asked)))
	w.changed = true
	w.mu.Unlock()
	select {
	case w.news <- struct{}{}:
	default:
	}
}

// reportTimeout bounds the final report of a stopping process.
const reportTimeout = 5 * time.Second

// close waits for this process's runs and reports the job's progress.
func (w *watch) close(ctx context.Context) {
	w.running.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	now, err := w.store.Now(ctx)
	if err == nil && !w.through.IsZero() {
		w.catch(now)
		err = w.report(ctx, now)
	}
	if err != nil { // its last report says nearly the same
		w.config.Logger.DebugContext(ctx, "job could not say that it stops", "job", w.config.Name, "error", err)
	}
}

// report stores the job's status and w.through, from which the next process resumes; see start.
func (w *watch) report(ctx context.Context, now time.Time) error {
	w.mu.Lock()
	says := w.says
	says.Running = slices.Clone(says.Running)
	w.mu.Unlock()
	says.Next, says.Through = w.schedule.next(now), w.through
	settings := w.config.settings()
	settings.Job = &says
	err := w.store.ReportConsumer(ctx, store.Report{
		Process: w.process, Consumer: store.Consumer{Name: w.config.Name, Retention: settings.Retention},
		Clock: w.wall(), Settings: settings, // no Stamp: a long run is not consumer lag
	})
	if err == nil {
		w.reported = now
	}
	return err
}
