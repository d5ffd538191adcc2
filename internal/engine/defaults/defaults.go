// Package defaults has the defaults that several packages need. Users read the values in the comments of the settings.
package defaults

import "time"

// Defaults of consumers and sweepers.
const (
	// MaxAttempts covers about two minutes with the backoff of NackDelay.
	MaxAttempts = 10
	// HandlerTimeout is below the ack deadline of most brokers.
	HandlerTimeout = 30 * time.Second
	// ShutdownGrace is below the 30 s that orchestrators give a process to stop.
	ShutdownGrace = 10 * time.Second
	// NackDelay keeps a failing message from being delivered a thousand times a second,
	// where the subscriber has no delay of its own.
	NackDelay = time.Second
	// DeferConcurrency fits into the smallest default pool of pgx.
	DeferConcurrency = 4
	// SweepEvery keeps each pass small.
	SweepEvery = 10 * time.Minute
	// Tombstones is as long as most senders resend.
	Tombstones = 30 * 24 * time.Hour
)

// Defaults of jobs, sagas and relays.
const (
	// JobLease outlasts a database failover.
	JobLease = time.Minute
	// JobMaxAttempts is enough for transient failures.
	JobMaxAttempts = 3
	// SagaRetention covers the resend period of most senders.
	SagaRetention = 30 * 24 * time.Hour
	// KeepPublished leaves a day to look into what was sent.
	KeepPublished = 24 * time.Hour
)

// Defaults of the brokers' subscribers and sinks.
const (
	// NATSAckWait is twice the server's default, which leaves room for a handler that takes half of it.
	NATSAckWait = 60 * time.Second
	// KafkaRebalanceTimeout allows a handler the 30 s that package consumer gives it, and lets a rebalance wait
	// twice as long for it.
	KafkaRebalanceTimeout = 2 * time.Minute

	KafkaPublishTimeout = 10 * time.Second
	KafkaNumbers        = "oncebox_numbers"
	KafkaIDPrefix       = "oncebox"
)
