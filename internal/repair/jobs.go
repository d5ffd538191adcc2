package repair

import "time"

// RetireJob declares that a job is no longer meant to run. A process that still has the job takes that back.
type RetireJob struct {
	Order
	Job string
}

// Arguments implements [Action].
func (a RetireJob) Arguments() []string { return []string{"jobs", "retire", a.Job} }

// RunJob asks a job's processes for a run.
type RunJob struct {
	Order
	Job string
	// At is the time that the run is for. Defaults to now.
	At time.Time
}

// Arguments implements [Action].
func (a RunJob) Arguments() []string { return commandLine{"jobs", "run", a.Job}.instant("--at", a.At) }
