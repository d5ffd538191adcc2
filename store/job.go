package store

import "time"

// JobReport is a process's report on a scheduled job. Times are by the store's clock.
type JobReport struct {
	// Schedule is the schedule in human-readable form.
	Schedule string `json:"schedule"`
	// Next is the next scheduled time.
	Next time.Time `json:"next"`
	// Through is the time up to which scheduled runs are settled. The job's next process resumes there.
	Through time.Time `json:"through"`
	// Host is the machine that the process is on.
	Host string `json:"host"`
	// Running are its runs in this process, the earliest first.
	Running []JobRun `json:"running,omitempty"`
	// Last is the latest finished run in this process; zero if there is none.
	Last JobRun `json:"last"`
	// Runs counts the finished runs in this process, and Failed the failures among them.
	Runs   int `json:"runs"`
	Failed int `json:"failed"`
}

// JobRun is a run of a job.
type JobRun struct {
	// For is the run's scheduled time.
	For time.Time `json:"for"`
	// Began is when it began, and Ended when it ended; zero while it runs.
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	// Failed means that it has failed.
	Failed bool `json:"failed,omitempty"`
}
