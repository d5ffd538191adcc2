package triage

import (
	"slices"
	"time"
)

// Kind is the name of a [Rule], as in logs, labels and JSON.
type Kind string

// The names of the rules.
const (
	UnknownOutcomes Kind = "unknown_outcomes"
	PaidUnbooked    Kind = "paid_unbooked"
	LateEffects     Kind = "late_effects"
	AwaitedLetters  Kind = "awaited_letters"
	LostMessages    Kind = "messages_lost"
	BacklogDrops    Kind = "backlog_retention"
	GoneBack        Kind = "gone_back"
	FailoverLoss    Kind = "failover_loss"
	FailedOver      Kind = "failed_over"
	OpenRestore     Kind = "restore_open"
	PauseIgnored    Kind = "pause_ignored"
	PauseWindow     Kind = "pause_window"
	PauseDrops      Kind = "pause_retention"
	Paused          Kind = "paused"
	ParkedSagas     Kind = "parked_sagas"
	OverdueSagas    Kind = "sagas_overdue"
	UntakenSagas    Kind = "no_saga_runner"
	DeadMessages    Kind = "dead_messages"
	DeadLetters     Kind = "dead_letters"
	HeldKeys        Kind = "held_keys"
	StaleEntities   Kind = "stale_entities"
	Unretried       Kind = "deferred_unretried"
	RetriesBehind   Kind = "deferred_behind"
	LongDeferred    Kind = "deferred_long"
	Braking         Kind = "braking"
	NoProcess       Kind = "consumer_no_process"
	CutOff          Kind = "process_cut_off"
	RisingTimeouts  Kind = "saga_timeouts"
	Lagging         Kind = "consumer_behind"
	JobAbandoned    Kind = "job_no_process"
	JobHanging      Kind = "job_hanging"
	JobRetrying     Kind = "job_retrying"
	JobFailed       Kind = "job_failed"
	NoRelay         Kind = "no_relay"
	SlowOutbox      Kind = "slow_outbox"
	BlockedMessages Kind = "parked_messages"
	WrongClock      Kind = "wrong_clock"
	Unswept         Kind = "no_sweeper"
	UnreadStream    Kind = "stream_unread"
	LongTransaction Kind = "long_transaction"
)

// Rule is a condition that needs an operator. The log, `oncebox stuck`, `oncebox top`, the console and the gauge of the
// alerts all show what [Facts.Needs] finds by these rules. Package repair has the advice for each.
type Rule struct {
	// Kind is its name.
	Kind Kind
	// After is the age above which it holds; zero if it holds at once.
	After time.Duration
	// Noun names the things that it counts; empty if it is about a state. one is the singular.
	Noun, one string
	// says is the format of a state's sentence.
	says string
	// Alert is its alert in docs/monitoring/alerts.yaml, and Runbook the anchor of its entry in docs/operations.md.
	Alert, Runbook string
	// Urgent means that work piles up, or that the books are wrong, for as long as it holds.
	Urgent bool
	// Passing means that it holds for a moment in an ordinary restart.
	Passing bool
}

// Silent is how long after its last report a process counts as gone. Processes report every minute.
const Silent = 3 * time.Minute

// The alerts that read the gauge of the rules. The others compare a measure with the rule's threshold.
const (
	jobAlert       = "OnceboxJobNotRunning"
	generalAlert   = "OnceboxNeedsOperator"
	retentionAlert = "OnceboxRetentionNear"
	goneBackAlert  = "OnceboxDatabaseGoneBack"
)

// Rules are all rules, starting with what may cost money. docs/operations.md lists them.
var Rules = []Rule{{
	Kind: UnknownOutcomes, Noun: "records with an unknown outcome", one: "record with an unknown outcome",
	Alert: "OnceboxReconciliationsPending", Runbook: "unknown-outcomes",
}, {
	Kind: PaidUnbooked, Noun: "records that are paid, not booked", one: "record that is paid, not booked",
	Alert: generalAlert, Runbook: "paid-not-booked",
}, {
	Kind: LateEffects, Noun: "steps that took effect after their undoing", one: "step that took effect after its undoing", Urgent: true,
	Alert: "OnceboxEffectAfterUndoing", Runbook: "effects-after-undoing",
}, {
	Kind: AwaitedLetters, Noun: "dead letters for which sagas wait", one: "dead letter for which a saga waits", Urgent: true,
	Alert: "OnceboxSagaAwaitsLetter", Runbook: "dead-letters",
}, {
	Kind: LostMessages, says: "%s", Urgent: true,
	Alert: "OnceboxMessagesLost", Runbook: "lost-messages",
}, {
	Kind: BacklogDrops, says: "%s: %s", Urgent: true,
	Alert: retentionAlert, Runbook: "lost-messages",
}, {
	Kind: GoneBack, says: "seems to have gone back, and no restore was begun: %s", Urgent: true,
	Alert: goneBackAlert, Runbook: "restores",
}, {
	Kind: FailoverLoss, says: "has lost writes, as by a failover, so a restore has begun by itself: acked messages are handled again, and their payments are held", Urgent: true,
	Alert: goneBackAlert, Runbook: "restores",
}, {
	Kind: FailedOver, says: "has a new server, and %s can't check whether acked messages were lost",
	Alert: generalAlert, Runbook: "restores",
}, {
	Kind: OpenRestore, says: "a restore is under way: timeouts, jobs, earlier retries and delayed messages (%d) wait until the replay has caught up, and you end it", Urgent: true,
	Alert: generalAlert, Runbook: "restores",
}, {
	Kind: PauseIgnored, says: "is paused, but a process still handles its messages", Urgent: true,
	Alert: generalAlert, Runbook: "pauses",
}, {
	Kind: PauseWindow, says: "a retry waits for the end of the pause, and %s", Urgent: true,
	Alert: generalAlert, Runbook: "pauses",
}, {
	Kind: PauseDrops, says: "its backlog is past half of the retention: %s", Urgent: true,
	Alert: retentionAlert, Runbook: "lost-messages",
}, {
	Kind: Paused, says: "is paused",
	Alert: generalAlert, Runbook: "pauses",
}, {
	Kind: ParkedSagas, Noun: "parked sagas", one: "parked saga",
	Alert: "OnceboxSagasParked", Runbook: "parked-sagas",
}, {
	Kind: OverdueSagas, says: "%s of saga %s %s past the timeout: %s", Passing: true,
	Alert: generalAlert, Runbook: "sagas-past-their-timeout",
}, {
	Kind: UntakenSagas, After: time.Minute, Noun: "sagas that no runner takes", one: "saga that no runner takes", Urgent: true,
	Alert: "OnceboxSagaRunnerMissing", Runbook: "sagas-without-a-runner",
}, {
	Kind: DeadMessages, Noun: "dead messages of the outbox", one: "dead message of the outbox", Urgent: true,
	Alert: "OnceboxMessagesDead", Runbook: "parked-messages",
}, {
	Kind: DeadLetters, Noun: "dead letters", one: "dead letter",
	Alert: generalAlert, Runbook: "dead-letters",
}, {
	Kind: HeldKeys, Noun: "keys held by a dead letter", one: "key held by a dead letter", Urgent: true,
	Alert: "OnceboxKeysHeldByLetters", Runbook: "held-keys",
}, {
	// Late events come singly, or in a burst.
	Kind: StaleEntities, After: 15 * time.Minute, Noun: "entities whose messages are all stale", one: "entity whose messages are all stale", Urgent: true,
	Alert: generalAlert, Runbook: "stale-messages",
}, {
	// A running process tends its deferred messages well within that time.
	Kind: Unretried, After: 5 * time.Minute, says: "deferred messages are due, and no process has retried them for %s", Urgent: true,
	Alert: "OnceboxDeferredUnretried", Runbook: "deferred-messages",
}, {
	Kind: RetriesBehind, After: 15 * time.Minute, says: "retries of deferred messages are behind by %s",
	Alert: generalAlert, Runbook: "deferred-messages",
}, {
	// The default attempts are over in minutes.
	Kind: LongDeferred, After: time.Hour, says: "a message has been deferred for %s",
	Alert: generalAlert, Runbook: "deferred-messages",
}, {
	Kind: Braking, says: "all messages fail, so only few are tried", Urgent: true,
	Alert: "OnceboxBraking", Runbook: "all-messages-fail",
}, {
	Kind: NoProcess, says: "has had no process for %s", Urgent: true, Passing: true,
	Alert: "OnceboxConsumerDown", Runbook: "processes-that-cannot-work",
}, {
	Kind: CutOff, says: "its process on %q %s", Passing: true,
	Alert: generalAlert, Runbook: "processes-that-cannot-work",
}, {
	Kind: RisingTimeouts, says: "%d steps have timed out in the last %d minutes, and %d in the %d before",
	Alert: "OnceboxSagaTimeouts", Runbook: "sagas-past-their-timeout",
}, {
	Kind: Lagging, After: 15 * time.Minute, says: "is behind by %s", Urgent: true,
	Alert: "OnceboxConsumerBehind", Runbook: "consumer-behind",
}, {
	Kind: JobAbandoned, After: Silent, says: "no process has looked after this job for %s, and a run is due", Urgent: true,
	Alert: jobAlert, Runbook: "jobs",
}, {
	// Its threshold is the job's own: jobs.Config.WarnAfter.
	Kind: JobHanging, says: "a run has lasted for %s, and seems to hang", Urgent: true,
	Alert: jobAlert, Runbook: "jobs",
}, {
	Kind: JobRetrying, After: 15 * time.Minute, says: "a run has been failing for %s, for a reason outside the job",
	Alert: jobAlert, Runbook: "jobs",
}, {
	Kind: JobFailed, says: "its last run has failed",
	Alert: jobAlert, Runbook: "jobs",
}, {
	Kind: NoRelay, says: "messages wait for %s, and no relay is alive", Urgent: true, Passing: true,
	Alert: "OnceboxRelayMissing", Runbook: "relay-behind",
}, {
	Kind: SlowOutbox, After: time.Minute, says: "a message has waited for %s", Urgent: true,
	Alert: "OnceboxOutboxBehind", Runbook: "relay-behind",
}, {
	// A message that fails now and then leaves by itself.
	Kind: BlockedMessages, After: time.Minute, Noun: "messages that can't be published", one: "message that can't be published", Urgent: true,
	Alert: generalAlert, Runbook: "parked-messages",
}, {
	Kind: WrongClock, After: time.Hour, says: "its clock is %s %s that of a consumer",
	Alert: generalAlert, Runbook: "wrong-clock",
}, {
	Kind: Unswept, After: time.Hour, says: "%s were %s",
	Alert: "OnceboxCleanupStopped", Runbook: "clean-up",
}, {
	// A group may run once a day, and need not keep up with a short time limit.
	Kind: UnreadStream, After: day, says: "this group has held back the clean-up of %s for %s",
	Alert: generalAlert, Runbook: "retiring-a-consumer",
}, {
	Kind: LongTransaction, After: 30 * time.Minute, says: "a transaction has been open for %s, and keeps space from being freed",
	Alert: "OnceboxTransactionOpen", Runbook: "long-transactions",
}}

// Rule returns the rule of that name, which must be one of the constants.
func (k Kind) Rule() Rule { return Rules[k.place()] }

func (k Kind) place() int {
	return slices.IndexFunc(Rules, func(one Rule) bool { return one.Kind == k })
}

// exceeded reports whether an age is above the rule's threshold.
func (k Kind) exceeded(age time.Duration) bool { return age > k.Rule().After }

// URL is the address of the rule's entry in the runbook.
func (r Rule) URL() string {
	return "https://github.com/oncebox/oncebox/blob/main/docs/operations.md#" + r.Runbook
}
