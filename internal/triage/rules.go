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
	LateEffects     Kind = "late_effects"
	GoneBack        Kind = "gone_back"
	OpenRestore     Kind = "restore_open"
	PauseIgnored    Kind = "pause_ignored"
	PauseWindow     Kind = "pause_window"
	PauseDrops      Kind = "pause_retention"
	Paused          Kind = "paused"
	ParkedSagas     Kind = "parked_sagas"
	UntakenSagas    Kind = "no_saga_runner"
	DeadMessages    Kind = "dead_messages"
	DeadLetters     Kind = "dead_letters"
	HeldKeys        Kind = "held_keys"
	StaleEntities   Kind = "stale_entities"
	Unretried       Kind = "deferred_unretried"
	RetriesBehind   Kind = "deferred_behind"
	LongDeferred    Kind = "deferred_long"
	Braking         Kind = "braking"
	Lagging         Kind = "consumer_behind"
	JobAbandoned    Kind = "job_no_process"
	JobHanging      Kind = "job_hanging"
	JobRetrying     Kind = "job_retrying"
	JobFailed       Kind = "job_failed"
	NoRelay         Kind = "no_relay"
	SlowOutbox      Kind = "slow_outbox"
	BlockedMessages Kind = "parked_messages"
	HeldStream      Kind = "stream_held"
	WrongClock      Kind = "wrong_clock"
	Unswept         Kind = "no_sweeper"
	UnreadStream    Kind = "stream_unread"
	LongTransaction Kind = "long_transaction"
)

// Rule is a condition that needs an operator. The log, `oncebox stuck`, `oncebox top`, the console and the gauge of the
// alerts all show what [Facts.Needs] finds by these rules.
type Rule struct {
	// Kind is its name.
	Kind Kind
	// After is the age above which it holds; zero if it holds at once.
	After time.Duration
	// Noun names the things that it counts; empty if it is about a state. one is the singular.
	Noun, one string
	// says is the format of a state's sentence.
	says string
	// Next are the arguments of the command that shows more. [Subject] stands for what the need is about.
	Next string
	// Then tells an operator what follows from it, or what to do.
	Then string
	// Alert is its alert in docs/monitoring/alerts.yaml, and Runbook the anchor of its entry in docs/operations.md.
	Alert, Runbook string
	// Urgent means that work piles up, or that the books are wrong, for as long as it holds.
	Urgent bool
	// passing means that it holds for a moment in an ordinary restart.
	passing bool
}

// Subject is the placeholder in [Rule].Next.
const Subject = "…"

// Silent is how long after its last report a process counts as gone. Processes report every minute.
const Silent = 3 * time.Minute

// The alerts that read the gauge of the rules. The others compare a measure with the rule's threshold.
const (
	jobAlert      = "OnceboxJobNotRunning"
	generalAlert  = "OnceboxNeedsOperator"
	goneBackAlert = "OnceboxDatabaseGoneBack"
)

// Rules are all rules, starting with what may cost money. docs/operations.md lists them.
var Rules = []Rule{{
	Kind: UnknownOutcomes, Noun: "records with an unknown outcome", one: "record with an unknown outcome",
	Next: "records list --consumer …", Alert: "OnceboxReconciliationsPending", Runbook: "unknown-outcomes",
	Then: "A customer may have been charged. Providers remember a call only for a while.",
}, {
	Kind: LateEffects, Noun: "steps that took effect after their undoing", one: "step that took effect after its undoing", Urgent: true,
	Next: "dead list --forecast undone --consumer …", Alert: "OnceboxEffectAfterUndoing", Runbook: "effects-after-undoing",
	Then: "The saga has turned back, and a payment or a reservation may still stand. Undo it by hand.",
}, {
	Kind: GoneBack, says: "seems to have gone back, and no restore was begun: %s", Urgent: true,
	Next: "restore begin --dry-run", Alert: goneBackAlert, Runbook: "restores",
	Then: "Payments may be made again. Stop the services, and begin a restore. If nothing was lost, end it instead.",
}, {
	Kind: OpenRestore, says: "a restore is under way: timeouts, jobs, earlier retries and delayed messages (%d) wait until the replay has caught up, and you end it", Urgent: true,
	Next: "restore end --dry-run", Alert: generalAlert, Runbook: "restores",
	Then: "Replay the messages, and have the senders send again. Then end the restore.",
}, {
	Kind: PauseIgnored, says: "is paused, but a process still handles its messages", Urgent: true,
	Next: "consumers --deployments", Alert: generalAlert, Runbook: "pauses",
	Then: "That process may be of a release without pauses. Stop it, or upgrade it.",
}, {
	Kind: PauseWindow, says: "a retry waits for the end of the pause, and %s", Urgent: true,
	Next: "records list --status processing --consumer …", Alert: generalAlert, Runbook: "pauses",
	Then: "Resume in time. After the window the call is not repeated, and you must find out its outcome.",
}, {
	Kind: PauseDrops, says: "its backlog is past half of the retention: %s", Urgent: true,
	Next: "consumers resume --dry-run …", Alert: generalAlert, Runbook: "pauses",
	Then: "What the broker drops is never handled. Resume, or raise the broker's retention and restart a process.",
}, {
	Kind: Paused, says: "is paused",
	Next: "consumers resume --dry-run …", Alert: generalAlert, Runbook: "pauses",
	Then: "Its messages and retries wait until you resume it. The trail says who has paused it, and why.",
}, {
	Kind: ParkedSagas, Noun: "parked sagas", one: "parked saga",
	Next: "saga list …", Alert: "OnceboxSagasParked", Runbook: "parked-sagas",
	Then: "What they have done so far stays half done until you decide.",
}, {
	Kind: UntakenSagas, After: time.Minute, Noun: "sagas that no runner takes", one: "saga that no runner takes", Urgent: true,
	Next: "saga list --live …", Alert: "OnceboxSagaRunnerMissing", Runbook: "sagas-without-a-runner",
	Then: "No runner takes them. Start one that has their version.",
}, {
	Kind: DeadMessages, Noun: "dead messages of the outbox", one: "dead message of the outbox", Urgent: true,
	Next: "outbox parked --dead", Alert: "OnceboxMessagesDead", Runbook: "parked-messages",
	Then: "The relay's retries are exhausted. Unless skipped, a message holds up the later ones of its key.",
}, {
	Kind: DeadLetters, Noun: "dead letters", one: "dead letter",
	Next: "dead list --consumer …", Alert: generalAlert, Runbook: "dead-letters",
	Then: "They are kept until you redrive or drop them.",
}, {
	Kind: HeldKeys, Noun: "keys held by a dead letter", one: "key held by a dead letter", Urgent: true,
	Next: "dead list --holding --consumer …", Alert: "OnceboxKeysHeldByLetters", Runbook: "held-keys",
	Then: "Later messages of these keys wait until their dead letter is redriven or dropped.",
}, {
	// Late events come singly, or in a burst.
	Kind: StaleEntities, After: 15 * time.Minute, Noun: "entities whose messages are all stale", one: "entity whose messages are all stale", Urgent: true,
	Next: "versions list --at-least 3 --consumer …", Alert: generalAlert, Runbook: "stale-messages",
	Then: "Their messages are acked without running. If the applied version is too high, reset it.",
}, {
	// A running process tends its deferred messages well within that time.
	Kind: Unretried, After: 5 * time.Minute, says: "deferred messages are due, and no process has retried them for %s", Urgent: true,
	Next: "doctor", Alert: "OnceboxDeferredUnretried", Runbook: "deferred-messages",
	Then: "The database has their only copy. Start a process in which their consumer defers their topic.",
}, {
	Kind: RetriesBehind, After: 15 * time.Minute, says: "retries of deferred messages are behind by %s",
	Next: "story …", Alert: generalAlert, Runbook: "deferred-messages",
	Then: "More are due than the processes can run. Raise DeferConfig.Concurrency, or start more processes.",
}, {
	// The default attempts are over in minutes.
	Kind: LongDeferred, After: time.Hour, says: "a message has been deferred for %s",
	Next: "story …", Alert: generalAlert, Runbook: "deferred-messages",
	Then: "Later messages of their keys wait too. The consumer's log says why they fail.",
}, {
	Kind: Braking, says: "all messages fail, so only few are tried", Urgent: true,
	Next: "dead causes --consumer …", Alert: "OnceboxBraking", Runbook: "all-messages-fail",
	Then: "The consumer's log has the error. Restore what the handler needs: the first success ends the brake.",
}, {
	Kind: Lagging, After: 15 * time.Minute, says: "is behind by %s", Urgent: true,
	Next: "doctor", Alert: "OnceboxConsumerBehind", Runbook: "consumer-behind",
	Then: "Look for a slow handler, or add workers.",
}, {
	Kind: JobAbandoned, After: Silent, says: "no process has looked after this job for %s, and a run is due", Urgent: true,
	Next: "top", Alert: jobAlert, Runbook: "jobs",
	Then: "Start the process that schedules it. If it was removed on purpose, say so with oncebox jobs retire.",
}, {
	// Its threshold is the job's own: jobs.Config.WarnAfter.
	Kind: JobHanging, says: "a run has lasted for %s, and seems to hang", Urgent: true,
	Next: "records list --status processing --consumer …", Alert: jobAlert, Runbook: "jobs",
	Then: "Later runs may wait for it. Find what it waits for, or restart its process.",
}, {
	Kind: JobRetrying, After: 15 * time.Minute, says: "a run has been failing for %s, for a reason outside the job",
	Next: "records list --status processing --consumer …", Alert: jobAlert, Runbook: "jobs",
	Then: "Its record has the error. It is retried until what it needs is back.",
}, {
	Kind: JobFailed, says: "its last run has failed",
	Next: "records list --status failed --consumer …", Alert: jobAlert, Runbook: "jobs",
	Then: "Its record has the error. Once the cause is fixed, oncebox jobs run runs it again.",
}, {
	Kind: NoRelay, says: "messages wait for %s, and no relay is alive", Urgent: true, passing: true,
	Next: "outbox status", Alert: "OnceboxRelayMissing", Runbook: "relay-behind",
	Then: "Nothing is published, and nothing is lost. Start the service that runs the relay, or schedule the call of its function.",
}, {
	Kind: SlowOutbox, After: time.Minute, says: "a message has waited for %s", Urgent: true,
	Next: "outbox status", Alert: "OnceboxOutboxBehind", Runbook: "relay-behind",
	Then: "Look at the broker, and at the relay's log.",
}, {
	// A message that fails now and then leaves by itself.
	Kind: BlockedMessages, After: time.Minute, Noun: "messages that can't be published", one: "message that can't be published", Urgent: true,
	Next: "outbox parked", Alert: generalAlert, Runbook: "parked-messages",
	Then: "The broker has not accepted them, and later messages of their keys wait too. The relay keeps trying.",
}, {
	Kind: HeldStream, After: time.Minute, says: "its messages have waited for %s behind %s", Urgent: true,
	Next: "doctor", Alert: generalAlert, Runbook: "long-transactions",
	Then: "A stream is read only up to the oldest open transaction that has written. Let that finish, or end it.",
}, {
	Kind: WrongClock, After: time.Hour, says: "its clock is %s %s that of a consumer",
	Next: "doctor", Alert: generalAlert, Runbook: "wrong-clock",
	Then: "If the store's clock is the wrong one, claims go that much too early, and duplicates may run.",
}, {
	Kind: Unswept, After: time.Hour, says: "%s were %s",
	Next: "sweep status", Alert: "OnceboxCleanupStopped", Runbook: "clean-up",
	Then: "Tables grow meanwhile. Start the service that runs the sweeper, or sweep once with oncebox sweep.",
}, {
	// A group may run once a day, and need not keep up with a short time limit.
	Kind: UnreadStream, After: day, says: "this group has held back the clean-up of %s for %s",
	Next: "consumers retire --dry-run …", Alert: generalAlert, Runbook: "retiring-a-consumer",
	Then: "The stream grows meanwhile. Start the group's consumer. If that was removed, or has another Group now, retire the group.",
}, {
	Kind: LongTransaction, After: 30 * time.Minute, says: "a transaction has been open for %s, and keeps space from being freed",
	Next: "doctor", Alert: "OnceboxTransactionOpen", Runbook: "long-transactions",
	Then: "Find its session in pg_stat_activity, and end it.",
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
