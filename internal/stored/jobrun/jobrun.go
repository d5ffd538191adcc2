// Package jobrun has the records of a job's runs, for package jobs and for the command that asks for a run.
//
// Invariant: keys and reasons are stored, so they never change.
package jobrun

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Key returns the key of the run for a time. The time is its scope, so that it can be read back from the record.
func Key(at time.Time) dedup.Key { return dedup.Key{Scope: at.UTC().Format(time.RFC3339), ID: "run"} }

// WritesKey returns the key of the transaction of that run, if the job is transactional.
func WritesKey(at time.Time) dedup.Key { return dedup.Key{Scope: Key(at).Scope, ID: "writes"} }

// Asked is the reason of a record that waits for its first try because an operator has asked for the run.
const Asked = "an operator has asked for this run"
