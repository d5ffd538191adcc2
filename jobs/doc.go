// Package jobs is for programs with scheduled work. It runs functions on a schedule, once per scheduled time, on any
// available machine.
//
//	nightly, err := jobs.New(st, jobs.Config{
//		Name: "nightly", Do: report, Cron: "30 2 * * *", Zone: "Europe/Berlin", Recovery: dedup.SafeToRepeat,
//	})
//	err = nightly.Run(ctx) // the same on every machine
//
// # How it works
//
//	each machine: sleep ─► a run is due, by the database's clock
//	                            │
//	                            ▼
//	                       claim that time ──► taken: another machine runs it
//	                            │ ours
//	                            ▼
//	                       run, under a lease ─► done · failed · tried again
//
// The claim is on the scheduled time, not on the time at which a machine wakes up. Neither clock skew
// between machines nor a very short run can cause a second run.
//
// # Guarantees
//
//   - Each scheduled time has one run, however many processes there are. [Config].Recovery decides whether
//     it is retried after a failure and taken over when its process dies.
//   - Runs of a job never overlap, even while some machines have an older schedule, unless [Config].Overlap is set.
//     A store of your own whose lists lag must implement [store.Excluding] for that.
//     If a process is frozen for longer than its lease, its run's context is canceled when it resumes.
//   - A run that no process could start is caught up or reported as missed; see [CatchUp]. Progress is
//     stored in the database, so this holds even if all processes were down. A new job or schedule takes
//     effect when it is first started, and does not catch up on earlier times.
//   - A local time that occurs twice when clocks go back runs once, at its first occurrence. A time that is
//     skipped when they go forward is shifted by the gap: 02:30 runs at 03:30. Jobs that run at least
//     hourly run in both occurrences of a repeated hour.
//
// Writes passed to [consumer.Settle] commit once, together with the completion of the run. A retry may
// repeat anything else that the function does. A job that only writes can be one transaction; see [Config].Transactional.
package jobs
