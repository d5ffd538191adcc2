package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// JobsCommand returns `oncebox jobs`.
func JobsCommand() *cobra.Command {
	jobs := &cobra.Command{Use: "jobs", Short: "Run and retire scheduled jobs"}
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
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st retiring, o cli.Order, args []string) error {
		last, err := lastReport(ctx, st, args[0])
		if err != nil {
			return err
		}
		if !last.Settings.Job.Retired && time.Since(last.At) < triage.Silent {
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

// lastReport returns the newest report of a job.
func lastReport(ctx context.Context, st store.ReportFinder, job string) (store.Reported, error) {
	reports, err := st.FindReports(ctx, job, store.ReportsDistinct)
	if err != nil {
		return store.Reported{}, err
	}
	latest := slices.IndexFunc(reports, func(one store.Reported) bool { return one.Settings.Job != nil && one.Consumer.Name == job })
	if latest < 0 {
		return store.Reported{}, fmt.Errorf("%w; `oncebox top` lists the jobs", store.ErrNoJob)
	}
	return reports[latest], nil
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
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st runningJobs, o cli.Order, args []string) error {
		at, err := cli.TimeFlag("at", asked)
		if err != nil {
			return err
		}
		last, err := lastReport(ctx, st, args[0])
		if err != nil {
			return err
		}
		now, err := st.Now(ctx)
		if err != nil {
			return err
		}
		run := jobRun{runningJobs: st, job: last.Consumer, at: cmp.Or(at, now).Truncate(time.Second)}
		run.job.Retention = cmp.Or(last.Settings.Retention, run.job.Retention)
		found, err := run.find(ctx, now)
		if err != nil {
			return fmt.Errorf("job %s, for %v: %w", cli.Printable(args[0]), cli.Instant(run.at), err)
		}
		said := "will run"
		if o.Dry {
			said = "would run"
		} else if err := run.ask(ctx, found, o); errors.Is(err, store.ErrNoRights) {
			return fmt.Errorf("%w; a role from release e0af4f26 or earlier needs `oncebox migrate grants --for operator` again", err)
		} else if err != nil {
			return err
		}
		if now.Sub(last.At) > triage.Silent {
			s.Note("no process has had this job for %v. The run waits for one", cli.Age(now.Sub(last.At)))
		}
		view := map[string]any{"job": args[0], "for": cli.Instant(run.at), "claim": run.claim.String(), "state": said}
		return s.Print(view, fmt.Sprintf("%s %s for %v; see %s", cli.Printable(args[0]), said, cli.Instant(run.at), s.Here("oncebox records show "+run.claim.String())))
	})
}

// jobRun is the run of a job for one time. Its processes take up any record that is released.
type jobRun struct {
	runningJobs
	job   store.Consumer
	at    time.Time
	claim dedup.ClaimID
}

// find returns the run's record, or nil if it has none. Its error says why it must not run.
func (r *jobRun) find(ctx context.Context, now time.Time) (_ *store.RecordState, err error) {
	if r.claim, err = dedup.NewClaimID(r.job.Name, jobrun.Key(r.at)); err != nil {
		return nil, err
	}
	found, err := r.FindRecord(ctx, r.claim)
	hasEffect := func(call store.MadeCall) bool { return !call.Fate().Harmless() }
	switch state := cli.StateOf(found); {
	case r.at.After(now):
		return nil, cli.WrongUse("that time has not come")
	case errors.Is(err, store.ErrNoClaim) && now.Sub(r.at) > r.job.Retention:
		return nil, errors.New("it is too long ago to tell whether it has run")
	case errors.Is(err, store.ErrNoClaim):
		return nil, nil
	case err != nil:
		return nil, err
	case state == "completed":
		return nil, errors.New("it has succeeded, and a time has only one run; leave out --at to run the job now")
	case state == "owned", state == "released":
		return nil, errors.New("it is running, or is about to")
	case slices.ContainsFunc(found.Calls, hasEffect):
		return nil, fmt.Errorf("a call to a provider may have had an effect; see `oncebox records show %s`", r.claim)
	}
	return &found, nil
}

// askLease is ample for the statement that ends it.
const askLease = 10 * time.Second

// ask lets the run's record run, by a resolution that notes who has asked.
func (r *jobRun) ask(ctx context.Context, found *store.RecordState, o cli.Order) (err error) {
	if found == nil || cli.StateOf(*found) != "unresolved" {
		found, err = r.open(ctx, found)
	}
	if err == nil {
		err = r.Resolve(ctx, cli.ResolutionOf(*found, store.ResolveReopened, o), nil)
	}
	if errors.Is(err, dedup.ErrLeaseLost) {
		return errors.New("the run has changed meanwhile; look at it again")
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
		lease, err = r.Renew(ctx, claim, failed.Record.LockVersion)
	} else if lease, held, err = r.Take(ctx, claim); held != nil {
		err = dedup.ErrLeaseLost
	}
	if err == nil {
		err = r.ReleaseRecord(ctx, lease, store.Release{Reason: jobrun.Asked})
	}
	if err != nil {
		return nil, err
	}
	opened, err := r.FindRecord(ctx, r.claim)
	if err == nil && opened.Reason != jobrun.Asked {
		err = dedup.ErrLeaseLost
	}
	return &opened, err
}
