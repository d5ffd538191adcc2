package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// RetireJob declares that a job is no longer meant to run. A process that still has the job takes that back.
type RetireJob struct {
	Order
	Job string
}

// Arguments implements [Action].
func (a RetireJob) Arguments() []string { return []string{"jobs", "retire", a.Job} }

// JobRetired is the result of [RetireJob].
type JobRetired struct {
	// MayStillRun means that a process had the job moments ago.
	MayStillRun bool
}

// Plan returns [store.ErrNoJob] for an unknown job.
func (a RetireJob) Plan(ctx context.Context, st *roles.Store) (JobRetired, error) {
	if err := cmp.Or(needRole(st.ReportFinder), needRole(st.Retiring)); err != nil {
		return JobRetired{}, err
	}
	last, err := lastReport(ctx, st.ReportFinder, a.Job)
	if err != nil {
		return JobRetired{}, err
	}
	return JobRetired{MayStillRun: !last.Settings.Job.Retired && time.Since(last.At) < triage.Silent}, nil
}

// Do keeps the job's records and progress. It returns the errors of Plan.
func (a RetireJob) Do(ctx context.Context, st *roles.Store) (JobRetired, error) {
	retired, err := a.Plan(ctx, st)
	if err != nil {
		return retired, err
	}
	return retired, st.Retiring.RetireJob(ctx, a.Job, a.Who, a.Why)
}

// lastReport returns the newest report of a job.
func lastReport(ctx context.Context, st store.ReportFinder, job string) (store.Reported, error) {
	reports, err := st.FindReports(ctx, job, store.ReportsDistinct)
	if err != nil {
		return store.Reported{}, err
	}
	latest := slices.IndexFunc(reports, func(one store.Reported) bool { return one.Settings.Job != nil && one.Consumer.Name == job })
	if latest < 0 {
		return store.Reported{}, &RefusedError{Remarks: []Remark{remarkf("%v; `%v` lists the jobs", store.ErrNoJob, Inspect{View: ViewTop})}, cause: store.ErrNoJob}
	}
	return reports[latest], nil
}

// RunJob asks a job's processes for a run.
type RunJob struct {
	Order
	Job string
	// At is the time that the run is for. Defaults to now.
	At time.Time
}

// Arguments implements [Action].
func (a RunJob) Arguments() []string { return commandLine{"jobs", "run", a.Job}.instant("--at", a.At) }

// JobAsked is the result of [RunJob].
type JobAsked struct {
	// At is the time that the run is for.
	At time.Time
	// Unattended is for how long no process has had the job, or zero if one has it.
	Unattended time.Duration
	// Next shows the record of the run.
	Next ShowRecord
}

// Plan returns the refusals of Do, and changes nothing.
func (a RunJob) Plan(ctx context.Context, st *roles.Store) (JobAsked, error) {
	return a.run(ctx, st, true)
}

// Do returns a [RefusedError] for an unknown job, and for a time that has not come, is running, or may have taken effect.
func (a RunJob) Do(ctx context.Context, st *roles.Store) (JobAsked, error) {
	return a.run(ctx, st, false)
}

func (a RunJob) run(ctx context.Context, st *roles.Store, dry bool) (JobAsked, error) {
	err := cmp.Or(needRole(st.Clock), needRole(st.RecordLister), needRole(st.Records), needRole(st.ReportFinder), needRole(st.Resolver))
	if err != nil {
		return JobAsked{}, err
	}
	last, err := lastReport(ctx, st.ReportFinder, a.Job)
	if err != nil {
		return JobAsked{}, err
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return JobAsked{}, err
	}
	run := jobRun{store: st, job: last.Consumer, at: cmp.Or(a.At, now).Truncate(time.Second)}
	run.job.Retention = cmp.Or(last.Settings.Retention, run.job.Retention)
	found, err := run.find(ctx, now)
	if err != nil {
		return JobAsked{}, fmt.Errorf("job %s, for %s: %w", a.Job, run.at.UTC().Format(time.RFC3339), err)
	}
	asked := JobAsked{At: run.at, Next: ShowRecord{Claim: run.claim}}
	if now.Sub(last.At) > triage.Silent {
		asked.Unattended = now.Sub(last.At)
	}
	if dry {
		return asked, nil
	}
	err = run.ask(ctx, found, a.Order)
	if errors.Is(err, store.ErrNoRights) {
		err = fmt.Errorf("%w; a role that got its rights before an upgrade needs `oncebox migrate grants --for operator` again", err)
	}
	return asked, err
}

// jobRun is the run of a job for one time. Its processes take up any record that is released.
type jobRun struct {
	store *roles.Store
	job   store.Consumer
	at    time.Time
	claim dedup.ClaimID
}

// find returns the run's record, or nil if it has none. Its error says why it must not run.
func (r *jobRun) find(ctx context.Context, now time.Time) (_ *store.RecordState, err error) {
	if r.claim, err = dedup.NewClaimID(r.job.Name, jobrun.Key(r.at)); err != nil {
		return nil, err
	}
	found, err := r.store.RecordLister.FindRecord(ctx, r.claim)
	hasEffect := func(call store.MadeCall) bool { return !call.Fate().Harmless() }
	switch {
	case r.at.After(now):
		return nil, mistaken(remarkf("that time has not come"))
	case errors.Is(err, store.ErrNoClaim) && now.Sub(r.at) > r.job.Retention:
		return nil, refusedWith(remarkf("it is too long ago to tell whether it has run"))
	case errors.Is(err, store.ErrNoClaim):
		return nil, nil
	case err != nil:
		return nil, err
	case found.Record.Status == dedup.Completed:
		return nil, refusedWith(remarkf("it has succeeded, and a time has only one run; leave out --at to run the job now"))
	case found.Record.Status == dedup.Processing && !found.Record.Unresolved(found.Now, 0):
		return nil, refusedWith(remarkf("it is running, or is about to"))
	case slices.ContainsFunc(found.Calls, hasEffect):
		return nil, refusedWith(remarkf("a call to a provider may have had an effect; see `%v`", ShowRecord{Claim: r.claim}))
	}
	return &found, nil
}

// askLease is ample for the statement that ends it.
const askLease = 10 * time.Second

// ask lets the run's record run, by a resolution that notes who has asked.
func (r *jobRun) ask(ctx context.Context, found *store.RecordState, o Order) (err error) {
	if found == nil || !found.Record.Unresolved(found.Now, 0) {
		found, err = r.open(ctx, found)
	}
	if err == nil {
		err = r.store.Resolver.Resolve(ctx, ending.Decision(*found, store.ResolveReopened, o.Who, o.Why), nil)
	}
	if errors.Is(err, dedup.ErrLeaseLost) {
		return refusedWith(remarkf("the run has changed meanwhile; look at it again"))
	}
	return err
}

// open makes a new record, or a new generation of one that has failed, and leaves it to be resolved. If another was faster, the
// error is [dedup.ErrLeaseLost].
func (r *jobRun) open(ctx context.Context, failed *store.RecordState) (_ *store.RecordState, err error) {
	key := jobrun.Key(r.at)
	claim := store.RecordClaim{Claim: store.Claim{ID: r.claim, Consumer: r.job, Scope: key.Scope}, Key: key, Lease: askLease}
	var lease store.RecordLease
	var held *store.HeldRecord
	if failed != nil {
		lease, err = r.store.Records.Renew(ctx, claim, failed.Record.LockVersion)
	} else if lease, held, err = r.store.Records.Take(ctx, claim); held != nil {
		err = dedup.ErrLeaseLost
	}
	if err == nil {
		err = r.store.Records.ReleaseRecord(ctx, lease, store.Release{Reason: jobrun.Asked})
	}
	if err != nil {
		return nil, err
	}
	opened, err := r.store.RecordLister.FindRecord(ctx, r.claim)
	if err == nil && opened.Reason != jobrun.Asked {
		err = dedup.ErrLeaseLost
	}
	return &opened, err
}
