package store

import (
	"context"
	"errors"
	"time"
)

// Watched is the role of a store that can be monitored. Processes report the settings and progress of their consumers
// to it. All methods are safe for concurrent use.
type Watched interface {
	// ReportConsumer stores a report, replacing the previous one of that process and consumer.
	ReportConsumer(ctx context.Context, report Report) error

	// Reports returns up to limit (1 to 1000) of the latest reports, newest first. Reports of silent processes are
	// kept for a day, and each consumer's last report forever.
	Reports(ctx context.Context, limit int) ([]Reported, error)

	// Overview summarizes the store, except for the outbox; see [Operator].State. It takes a few milliseconds at any
	// size: large tables are estimated, and counts stop at [MaxCount].
	Overview(ctx context.Context) (Overview, error)

	// BusiestScopes returns up to limit (1 to 1000) scopes of the leased path, those with the most new keys in a
	// minute first. It covers only consumers that limit new keys.
	BusiestScopes(ctx context.Context, limit int) ([]BusyScope, error)
}

// ReportFinder is the role of a [Watched] store that returns all reports of a kind. Without it, callers see only the
// newest 1000. It is safe for concurrent use.
type ReportFinder interface {
	// FindReports returns the reports in a set, newest first: those of the named consumer, or of all if the name is
	// empty. An unknown set is an error.
	FindReports(ctx context.Context, consumer string, which ReportSet) ([]Reported, error)
}

// ReportSet is a part of the reports that [Watched].Reports describes. Each set has every consumer's last report.
type ReportSet string

// The sets of reports.
const (
	// ReportsAll are all of them. Their number grows with each start of a process, for a day.
	ReportsAll ReportSet = "all"
	// ReportsCurrent are those within 10 minutes of their consumer's last, and for a job the one whose
	// [JobReport].Last has ended last.
	ReportsCurrent ReportSet = "current"
	// ReportsDistinct are the newest for each consumer and [Settings], whatever their Job and Braking.
	ReportsDistinct ReportSet = "distinct"
)

// Retiring is the role of a [Watched] store in which an operator can declare that a job is no longer meant to run.
type Retiring interface {
	// RetireJob sets [JobReport].Retired in the stored reports of a job, and records that in the audit trail, if the
	// store has one. A later report is stored as it comes. who and why are as in [Order]. Errors: [ErrNoJob].
	RetireJob(ctx context.Context, name, who, why string) error
}

// VerbRetire is the verb of [Retiring] and [ConsumerRetiring] in the audit trail.
const VerbRetire = "retire"

// ErrNoJob means that no process has reported a job of that name.
var ErrNoJob = errors.New("no such job")

// ParkedCounter is the role of a store that can tell how long its parked outbox messages have waited. Without it, they
// need an operator from the moment they are parked.
type ParkedCounter interface {
	// CountParkedUntil counts the messages that were parked up to a time and are still retried, except those behind a
	// dead one. since is when the first was parked; zero for none.
	CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error)
}

// MaxCount caps the counts of an [Overview]. It means that many or more.
const MaxCount = 10_000

// Report is a process's report on one of its consumers.
type Report struct {
	// Process identifies the process while it runs.
	Process [16]byte
	// Consumer is the consumer.
	Consumer Consumer
	// Stamp is the consumer's progress in broker time: the time of the report, minus the greatest age on arrival of
	// any message since the last report. It is zero if messages have no timestamps.
	Stamp time.Time
	// Clock is the process's own clock.
	Clock time.Time
	// Slowest is the longest handler run since the last report.
	Slowest time.Duration
	// Settings is the consumer's configuration.
	Settings Settings
}

// Settings describes a consumer's configuration, for diagnostics.
type Settings struct {
	// Path is "transactional" or "leased".
	Path string `json:"path"`
	// Front is the source of its intents: "messages", "webhook", "http", "schedule" or "calls".
	Front string `json:"front"`
	// Broker is the broker as named by the subscriber: "kafka", "nats", "amqp"; empty if unknown.
	Broker string `json:"broker,omitempty"`
	// Topics lists the topics from which a router has delivered messages, sorted, one per line. It is empty if
	// unknown, as in reports from earlier releases.
	Topics string `json:"topics,omitempty"`
	// Types lists the types of message that it declares, sorted, one per line: the name, a tab, and how its key is made.
	Types string `json:"types,omitempty"`
	// Key says how the key of a consumer in observe mode is made. It is empty if that is unknown.
	Key string `json:"key,omitempty"`
	// Retention is how long its claims are kept: 100 years or more if no horizon is known. Horizon, HandlerTimeout, Lease and
	// Concurrency are as in its configuration; zero when they are not declared there.
	Retention      time.Duration `json:"retention"`
	Horizon        time.Duration `json:"horizon"`
	HandlerTimeout time.Duration `json:"handler_timeout"`
	Lease          time.Duration `json:"lease,omitempty"`
	Concurrency    int           `json:"concurrency,omitempty"`
	// NoHeartbeat means that the lease is not extended while the handler runs.
	NoHeartbeat bool `json:"no_heartbeat,omitempty"`
	// Recovery is the recovery path of a leased consumer.
	Recovery string `json:"recovery,omitempty"`
	// StableTime means that its keys have a stable time.
	StableTime bool `json:"stable_time,omitempty"`
	// Answers is how much of an answer is stored: "full", "code" or "nothing". Sealed reports whether answers are
	// encrypted.
	Answers string `json:"answers,omitempty"`
	Sealed  bool   `json:"sealed,omitempty"`
	// Fingerprint means that it compares fingerprints.
	Fingerprint bool `json:"fingerprint,omitempty"`
	// Braking means that all recent messages of a subscription have failed, so that only few are tried.
	Braking bool `json:"braking,omitempty"`
	// Retired means that an operator has declared the consumer out of use since this report; see [ConsumerRetiring].
	Retired bool `json:"retired,omitempty"`
	// Job is the state of a scheduled job; nil for other consumers.
	Job *JobReport `json:"job,omitempty"`
}

// Reported is a stored report.
type Reported struct {
	Report
	// At is when it arrived, by the store's clock.
	At time.Time
	// Skew is how far the process's clock was ahead of the store's, minus the report's transit time.
	Skew time.Duration
	// Link is how the process is connected.
	Link Link
}

// Link describes a process's database connection, as reported by its store.
type Link struct {
	// Connections is the process's connection limit.
	Connections int `json:"connections,omitempty"`
	// Pooled means that a pooler such as PgBouncer is in between.
	Pooled bool `json:"pooled,omitempty"`
	// Prepares means that it prepares statements by name.
	Prepares bool `json:"prepares,omitempty"`
	// Units counts the consumer's committed units of work on the transactional path. Unused counts those whose
	// handler neither fetched the transaction nor sent a message in it; its writes elsewhere are unprotected. Both
	// are zero if the store does not track them.
	Units  int64 `json:"units,omitempty"`
	Unused int64 `json:"unused,omitempty"`
	// Outside means that a handler writes through a pool, whether or not it has its transaction.
	Outside bool `json:"outside,omitempty"`
}

// Overview is a summary of a store.
type Overview struct {
	// Now is the store's clock.
	Now time.Time
	// Consumers lists every consumer ever registered, sorted by name.
	Consumers []ConsumerState
	// Tables are the store's tables that grow, by name.
	Tables []TableState
	// Sweeps describes the last sweep of each part.
	Sweeps []SweepState
	// OldestTransaction is the age of the oldest open transaction in the database; it keeps clean-up
	// from freeing space.
	OldestTransaction time.Duration
	// Connections is how many are open on the server, MaxConnections how many it allows.
	Connections, MaxConnections int
}

// ConsumerState is the state of a consumer.
type ConsumerState struct {
	Consumer
	// Since is when it was registered, by the store's clock; zero when that is not known.
	Since time.Time
	// SeenAt is when a process reported it last; zero when none has.
	SeenAt time.Time
	// Behind is the message age at SeenAt in the process that lagged most; zero without timestamps.
	Behind time.Duration
	// Progress is the message timestamp that the consumer had reached. Sweepers use it.
	Progress time.Time
	// Forgotten is the result of [Sweeping].Forgotten.
	Forgotten time.Time
	// Processing counts records of the leased path that are owned, Stuck those whose owner has been
	// silent for a minute beyond its lease or whose outcome is still unknown after 11 attempts, Unresolved those
	// that FAILED as indeterminate. Counting them stops at [MaxCount] of all consumers together.
	Processing, Stuck, Unresolved int64
	// Letters counts its dead letters, and LetterAt is when the latest came; zero for none.
	Letters  int64
	LetterAt time.Time
	// Sagas counts the live instances if the consumer is a saga, Parked those that need an
	// operator, and ParkedAt is when the first of them was parked; zero for none.
	Sagas, Parked int64
	ParkedAt      time.Time
	// Due counts instances that are due but not taken, and DueAt is the earliest due time; zero for none. Runners
	// normally take an instance within a second. A wait of minutes means too few runners, or none with that version
	// of the saga.
	Due   int64
	DueAt time.Time
}

// TableState holds the server's estimates for a table. The tables of a ring count as one.
type TableState struct {
	// Name is the table's name.
	Name string
	// Rows and DeadRows are estimates; Bytes is its size on disk with its indexes.
	Rows, DeadRows, Bytes int64
	// Inserted is how many rows were ever inserted, as far as the server remembers.
	Inserted int64
}

// SweepState describes the last sweep of a part.
type SweepState struct {
	// Part is the part.
	Part SweepPart
	// DoneAt is when the last full pass ended; zero if none has.
	DoneAt time.Time
	// Removed is the total number of rows deleted.
	Removed int64
}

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
	// Last is the latest finished run in this process, or else the latest that was reported at its start; zero if there is none.
	Last JobRun `json:"last"`
	// Runs counts the finished runs in this process, and Failed the failures among them.
	Runs   int `json:"runs"`
	Failed int `json:"failed"`
	// Retrying is since when a run has been retried after failures that use no attempts; zero if none is.
	Retrying time.Time `json:"retrying,omitzero"`
	// Retired means that an operator has declared the job out of use since this report; see [Retiring].
	Retired bool `json:"retired,omitempty"`
}

// JobRun is a run of a job.
type JobRun struct {
	// For is the run's scheduled time.
	For time.Time `json:"for"`
	// Began is when it began, and Ended when it ended; zero while it runs.
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	// Overdue is from when on it needs an operator if it still runs; zero for never, and in reports of earlier releases.
	Overdue time.Time `json:"overdue,omitzero"`
	// Failed means that it has failed.
	Failed bool `json:"failed,omitempty"`
}

// BusyScope is a scope that has used new keys on the leased path.
type BusyScope struct {
	// Consumer is the consumer's name. Scope is the scope as stored; see [RecordClaim].KeptKey.
	Consumer, Scope string
	// Keys counts the scope's new keys in its latest active minute within the last hour.
	Keys int
}
