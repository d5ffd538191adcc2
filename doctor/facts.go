package doctor

import (
	"time"

	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

// Facts is the input of [Diagnose]. If the tables are missing, it describes only the server.
type Facts struct {
	// Now is the store's clock.
	Now time.Time
	// Schema is the migration state of the tables.
	Schema migrations.State
	// Readable reports whether this release can use the tables.
	Readable bool
	// Reports are the services' reports on their consumers, newest first.
	Reports []store.Reported
	// lately has one for each consumer and its settings, also of the processes that have ended within a day.
	lately []store.Reported
	// Overview is the state of the store.
	Overview store.Overview

	outbox      store.OutboxState
	deferrals   []store.Deferrals
	restored    bool // the outbox was copied from another server, so relays refuse it
	ungranted   []store.Ungranted
	kept        []keptRows // rows that no retention removes
	streamWaits []store.StreamWait
	untimed     int64 // estimated number of claims without a stable time
	server      serverFacts
	address     addressFacts // the doctor's own, which services usually share

	lateEffects []triage.Need
	pauses      triage.Pauses
	standings   servicestate.Standings

	leftOut  []leftOut
	noServer bool // they are from GatherStore
	releases bool // see [triage.Releases]
}

// leftOut is a rule that can't be checked, with what the store lacks for it.
type leftOut struct{ rule, lacks string }

// addressFacts holds the properties of a connection string that the checks use.
type addressFacts struct {
	// Servers is the number of servers listed.
	Servers int
	// ConnectTimeout is the timeout for each server, or zero if none is set.
	ConnectTimeout time.Duration
	// ForgetsStatements reports whether connections go through a pooler that does not support named prepared
	// statements.
	ForgetsStatements bool
}

// serverFacts holds the settings and state of a Postgres server, as seen from the store's database.
type serverFacts struct {
	// Settings holds the checked settings by name, in the server's units, as a new session of the doctor's role sees
	// them.
	Settings map[string]string
	// Transactions are the oldest open transactions in this database.
	Transactions []openTransaction
	// Prepared are the oldest two-phase transactions that await a commit or rollback.
	Prepared []preparedTransaction
	// Slots are the inactive replication slots.
	Slots []replicationSlot
	// Unvacuumed are tables of the store for which autovacuum is off.
	Unvacuumed []string
	// Unkeyed lists tables outside the store that receive inserts and have no unique constraint, except on IDs that
	// the database generates.
	Unkeyed []string
	// RestoredStreams lists the tables of watermill-sql streams that hold transaction IDs of another server.
	RestoredStreams []string
	// Age is the age, in transactions, of the oldest unfrozen transaction ID. IDs run out at two billion.
	Age int64
	// Locks is the number of locks in the shared lock table, and MaxLocks is its capacity.
	Locks, MaxLocks int64
	// Blind reports whether other roles' sessions are hidden from the doctor's role.
	Blind bool

	// asynchronous counts the physical replicas, if no COMMIT waits for any.
	asynchronous int64
}

// openTransaction is an open transaction. Its query is omitted, because queries may contain payloads.
type openTransaction struct {
	// PID is the backend's process ID, and Application is the client's application_name, truncated.
	PID         int32
	Application string
	// Since is when the transaction began, Idle whether it is idle, and ChangedAt when its state last changed.
	Since     time.Time
	Idle      bool
	ChangedAt time.Time
}

// preparedTransaction is a two-phase transaction, identified by its transaction ID.
type preparedTransaction struct {
	Transaction string
	Since       time.Time
}

// replicationSlot is a replication slot, with the bytes of WAL that are kept for it.
type replicationSlot struct {
	Name string
	Kept int64
}

// together is how much older than a consumer's latest report another may be and still count. Older ones come from
// processes that have exited, as in a rolling deployment.
const together = 5 * time.Minute

// current returns the latest reports of each consumer, one for each process that is running or ran last.
func (f Facts) current() (reports []store.Reported) {
	latest := make(map[store.Consumer]time.Time)
	for _, one := range f.Reports {
		who := store.Consumer{Name: one.Consumer.Name, Shadow: one.Consumer.Shadow}
		if one.At.After(latest[who]) {
			latest[who] = one.At
		}
		if latest[who].Sub(one.At) <= together && f.Now.Sub(one.At) <= forgottenAfter && !one.Settings.Retired {
			reports = append(reports, one)
		}
	}
	return reports
}

// forgottenAfter is how long a consumer can be silent before it counts as retired.
const forgottenAfter = 30 * day
