// Package failpoint names the places where a crash test kills the process. Built without
// the tag "failpoint" every call is empty and vanishes in the compiler.
//
// With the tag, the environment variable ONCEBOX_FAILPOINT names one point, optionally
// with the number of the hit that kills (default 1): "committed" or "committed:3". The
// process then dies by SIGKILL, as on a power cut: nothing deferred runs.
package failpoint

// The points, in the order in which a message passes them.
const (
	// Claimed: the claim is taken, the handler has not run.
	Claimed = "claimed"
	// Written: the handler has written, and not yet returned. Test handlers hit it.
	Written = "written"
	// BeforeCommit: the guards have passed, COMMIT is not sent.
	BeforeCommit = "before_commit"
	// Committed: COMMIT has succeeded, the message is not acknowledged.
	Committed = "committed"
	// Failed: a failed run is recorded, the message is neither acked nor nacked.
	Failed = "failed"

	// Arrived: a message for a leased action has arrived, nothing is done yet. Test workers hit it.
	Arrived = "arrived"
	// LeaseTaken: the record of a leased action is taken, its handler has not run.
	LeaseTaken = "lease_taken"
	// ProviderKeyKept: the key for a provider is stored, the call is not made.
	ProviderKeyKept = "provider_key_kept"
	// ProviderAnswered: the provider has answered, the answer is not recorded.
	ProviderAnswered = "provider_answered"
	// BeforeSettle: the leased handler has returned, its record is not settled.
	BeforeSettle = "before_settle"
	// Settled: the record is settled, the message is neither acked nor nacked.
	Settled = "settled"

	// RelayPage: a relay has read a page, nothing of it is sent.
	RelayPage = "relay_page"
	// RelayPublished: the sink has confirmed the page, nothing is saved.
	RelayPublished = "relay_published"
	// RelaySaving: the same, with the next window at hand.
	RelaySaving = "relay_saving"
	// RelayWindow: a new window is opened, nothing of it is read.
	RelayWindow = "relay_window"
	// KafkaCommit: the records of a round are stored, and their transaction is open.
	KafkaCommit = "kafka_commit"
	// RelayHandOver: the relay is stopping, and still owns its buckets.
	RelayHandOver = "relay_hand_over"

	// SagaTaken: a runner has taken an instance, and done nothing.
	SagaTaken = "saga_taken"
	// SagaWritten: a local step has run, or a command is stored; nothing is committed.
	SagaWritten = "saga_written"
	// SagaPerformed: a leased step is performed, its instance is not updated.
	SagaPerformed = "saga_performed"
	// SagaSaved: a step's result is committed, nothing is done after it.
	SagaSaved = "saga_saved"
	// SagaAnswered: the answer to a command is applied, and not committed.
	SagaAnswered = "saga_answered"
)
