package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Defaults of [LeasedConfig].
const (
	// DefaultLease is how long a message waits after its process has died.
	DefaultLease = 30 * time.Second
	// DefaultNewKeys is more new keys per minute than people and ordinary clients need.
	DefaultNewKeys = 100
)

// LeasedConfig is the configuration of a leased consumer.
type LeasedConfig struct {
	// Config holds the settings common to all consumers. Wait must be zero, because there is no transaction
	// to wait for. Concurrency is not checked, because a running handler holds no connection. StoreRetries
	// applies before the handler runs; recording the end of an intent, or that a run had no effect, is
	// retried for up to 10 s while the database is unavailable.
	Config
	// Recovery decides what happens after an unknown outcome. Required.
	Recovery Recovery
	// Lease is how long a process owns an intent without a heartbeat, and so how long its messages wait
	// after a crash. At least a second. Defaults to 30 s.
	Lease time.Duration
	// NoHeartbeat disables lease extension while the handler runs; Lease must then exceed HandlerTimeout.
	// By default the lease is extended every third of its length, and a handler that ignores the end of its
	// context keeps the lease for one more length.
	NoHeartbeat bool
	// AfterFailure is the policy for duplicates of a permanently failed intent. Defaults to ReplayFailure.
	AfterFailure FailurePolicy
	// Answers configures how answers are stored. The zero value stores up to 1 MiB each, unencrypted.
	Answers AnswerConfig
	// NewKeys limits the new keys per scope and minute. Further keys are refused, and their messages are redelivered
	// later. The scope dedup.Global is exempt. Defaults to 100 for [Leased.Do], and to no limit for messages,
	// [Leased.Perform] and [Leased.Forestall], whose keys come from your own systems. Negative: no limit.
	NewKeys int
	// WithholdKeys stores only digests of scopes and keys.
	WithholdKeys bool
	// OwnerBound binds a key to the first scope that uses it; other scopes get ErrForeignKey. By default
	// each scope has its own keys.
	OwnerBound bool
}

// FailurePolicy selects what happens to a duplicate of a permanently failed intent.
type FailurePolicy string

// The policies for intents that have failed. The zero FailurePolicy means ReplayFailure.
const (
	// ReplayFailure returns the stored failure; a message is dead-lettered.
	ReplayFailure FailurePolicy = "replay"
	// RetryFailure reruns the handler as a new generation with new provider keys, because a provider may replay the
	// failure for the old ones. If a provider call may have had an effect, it acts like ReplayFailure.
	RetryFailure FailurePolicy = "retry"
)

func (c LeasedConfig) withDefaults() LeasedConfig {
	c.Config = c.Config.withDefaults()
	c.Lease = cmp.Or(c.Lease, DefaultLease)
	c.AfterFailure = cmp.Or(c.AfterFailure, ReplayFailure)
	c.Answers = c.Answers.withDefaults()
	return c
}

// validate expects the defaults to be filled in.
func (c LeasedConfig) validate() error {
	wrong := []error{c.Config.validate(&dedup.LeasePolicy{Length: c.Lease, Heartbeat: !c.NoHeartbeat, Recovery: c.Recovery.path})}
	wrong = append(wrong, c.Recovery.check(c.HandlerTimeout), c.Answers.validate(c.Retention))
	if c.Wait != 0 {
		wrong = append(wrong, errors.New("Wait: a leased claim has no transaction to wait for; use BusyHold"))
	}
	if c.Lease > 0 && c.Lease < time.Second {
		wrong = append(wrong, fmt.Errorf("Lease: %v is shorter than a second: a pause of the process would lose it", c.Lease))
	}
	if c.AfterFailure != ReplayFailure && c.AfterFailure != RetryFailure {
		wrong = append(wrong, fmt.Errorf("AfterFailure: unknown value of %d bytes; use ReplayFailure or RetryFailure", len(c.AfterFailure)))
	}
	return errors.Join(wrong...)
}
