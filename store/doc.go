// Package store is for authors of a backend. It defines what a backend must implement for oncebox, as small interfaces
// called roles. The backends are store/postgres, store/mongodb, store/dynamodb, store/redis and store/memory. Every backend
// runs store/storetest, which tests the contract below.
//
// # The tiers
//
// A backend implements the tiers that it can offer, and no more. Each needs the base. In brackets is the number of
// methods.
//
// Base (3): [Base], which every backend has.
//
// Leased (11): [Records] and [ProviderCalls], for consumer.NewLeased and the HTTP guard. A backend without
// transactions embeds [NoTransactions], and stops here. One that deletes or expires anything needs [Forgetting] too.
//
// Transactional (7): the rest of [Inbox] and the [Unit] that it opens, for consumer.New; [Appender], for handlers that
// send messages, and for webhooks.
//
// Endpoints (4): [Answering] and its [RecordUnit], for httpguard.NewTransactional, which needs both tiers above.
//
// Relay (14): the rest of [Outbox], for outbox.NewRelay. Its windows are snapshots of Postgres: a store without
// transaction numbers keeps a queue instead; see below. [Canceler] is a role by itself, for outbox.Cancel.
//
// Sagas (10): [Sagas], for package saga, which needs Appender too.
//
// Flow (16), each role by itself, with its contract at its type: [Deferring], for consumer.Defer, and [Versioned], for
// Config.Version, whose units answer through [Turns]; [Marking], for messages that kill their process; [Drops], for lanes;
// [DeferralReader] and [Staleness], for the commands, the console, metrics and the doctor.
//
// Service (6): [Contracts], with which package oncebox compares a deployment with those before it; [Lifecycle], for pauses and rebuilds.
//
// Operating (43), each role by itself: [Forgetting], [Sweeping] and [Expiring], for the sweeper; [Watched], for metrics, health and
// jobs; [RecordLister] and [Excluding], for jobs; [Resolver], for reconciliation; [DeadLetters], [Repairs], [Releasing], [Distrusting], [Operator],
// [Forecasting], [Auditing] and [Erasing], for the commands and the console. Webhooks use Forecasting too: without it, a
// retry spends a round trip on each stored event, and a long list may never get further. [Streaming] is for a database that is a broker too.
//
// Attention (9), each role by itself: [ReportFinder], for whatever reads reports; [ParkedCounter] and [Grouping], for the rules of what
// needs an operator; [Retiring] and [ConsumerRetiring], to retire a job or a consumer; [SagaTimers] and [DeferralOperator], to end a pause.
//
// Speed and hints (29): [Batches] with its [Batch], [BatchDeferring], [Onward], [HoldupReader] and [RetryReader] save work. [Checking],
// [Watchful] and [Advising] find mistakes early, or say what to do about them. [Limited], [Bounded], [Leftovers] and
// [Probing] are explained below. [Listening] wakes a relay when another process commits, and [Idling] saves idle polls.
// [Blaming], [Finishing], [OnSQL], [Tracking] and [Encrypting] say at their types what is lost without them; that is not logged.
//
// An [AEAD] is no role: it holds the keys of a store that encrypts.
//
// storetest tests all that a backend's roles allow, and logs what it has left out, and which roles it never tests.
//
// # Roles that carry a promise
//
// No constructor demands these, but something is lost without them:
//
//   - Without Forgetting, a message whose claim was deleted runs again.
//   - Without Distrusting, a consumer with the policy dedup.NewGeneration runs a message although an operator has
//     distrusted its claim.
//   - Without Watched, the sweeper takes a consumer for down, and keeps its claims longer by [SweepOrder.Outage]. A
//     saga runner does not log instances whose version no runner has.
//   - Without ReportFinder, only the newest 1000 reports are seen: trouble of a job beyond them is not shown, and the job
//     resumes from the time of its last report. That is not logged.
//   - Without Appender, a handler that returns messages fails; a leased one after its effect, which is not repeated.
//   - Without Limited, a consumer's Concurrency and Retention are not checked. A store without limits returns 0.
//   - Without Bounded, timeouts and sizes are not checked against the store's limits. That is not logged: most stores
//     have none.
//   - Without Checking, the doctor does not look for missing grants, and says so.
//   - Without Operator, a relay's RunAround does not wait for the last messages.
//   - Without Probing or Advising, a process whose connections are all in use is not ready.
//   - Without Marking, a message that kills the process of a transactional consumer does so for ever. Without Drops, lanes
//     that read a message again store its dropped letter again. Neither is logged.
//   - Without DeferralReader, nobody is shown what is deferred. A service refuses a store that has Deferring without it.
//   - Without Outbox, a service runs no relay for what an Appender has stored.
//   - Without Staleness, stale messages are logged, but no command shows them.
//   - Without Leftovers, a setting that one message of a batch has made can reach the next. If a consumer sees that
//     a wrapper hides the role, it handles messages one by one.
//
// A wrapper that embeds a store as an interface hides all its other roles, so it must pass them on; embedding the
// store's own type does that. Whatever misses another such role logs a warning when it starts.
//
// A store may also have these methods, which belong to no role:
//
//   - Home(context.Context) (string, error) returns a word that a dump of the store does not keep. A service on a store with
//     Sagas and Contracts then notices that it runs on a copy.
//   - Restored(context.Context) (bool, error) tells the doctor whether the outbox would fail with [ErrRestored].
//   - WakeNow(context.Context) error is called before a function's call ends, to send a signal to relays that is still pending.
//
// # Stores that don't wait, and outboxes that are queues
//
// The contract below says in some places that one transaction waits for another. A store whose transactions read a snapshot
// and never wait may end the unit with [ErrConflict] there: for [Message].LockKey, in [Canceler], and for a saga that is
// opened or changed in a unit. [Inbox.ClaimAlso] reports a claim as in flight if the unit's snapshot lacks its effect. Such
// a store may not know which handler has aborted a batch.
//
// An outbox may delete the messages that a saved cursor has passed. A window is then all that remains up to its High. A unit
// that commits late can put messages in front of published ones, so Lease answers [UnknownAhead] within a window.
//
// A backend declares both to storetest.
//
// # Stores whose claims expire
//
// A server may delete claims by itself, a grace after their retention. Sweep then deletes none, and of the contract of Sweeping
// only this holds: Forgotten advances before a claim goes, and what a dead letter or an unknown outcome needs is kept. A store whose
// processes have clocks of their own may make leases and delays longer than they are asked for. A backend declares both to storetest.
//
// # The contract of an Inbox
//
// Claiming:
//
//   - Of all concurrent claims of one id, exactly one unit of work gets it.
//   - A claim becomes visible to others when its unit commits, together with everything
//     written in the unit, and never without it.
//   - A unit that is rolled back, or whose process dies, leaves no claim and no write.
//   - A claim that another open unit holds is in flight. Begin reports that immediately, or after at most
//     [Claim.Wait], and holds no connection afterwards.
//   - A claim that a committed unit holds is returned as a record with its fingerprint.
//   - Claims of different consumers never conflict, nor do shadow claims and real ones.
//   - A unit may take further claims, which commit atomically with it. A claim that is held or in flight is reported
//     immediately, and the unit stays usable.
//   - An intent with a stable time is claimed once, however late its deliveries arrive. A time more than a day in the
//     future is refused with [ErrFutureTime].
//
// Committing:
//
//   - Commit returns nil only if the store has confirmed the commit.
//   - An aborted transaction is reported as [ErrAborted], never as success.
//   - If the reply to a commit is lost, the error is [ErrUnknownOutcome]. The next claim reveals whether the
//     transaction committed.
//   - After Commit or Rollback, using the transaction in the context fails with [ErrTxClosed]. A handler that tries
//     to end the transaction gets [ErrManagedTx].
//   - Commit and Rollback finish even if the caller's context is cancelled.
//
// Failing:
//
//   - Attempts survive the process: Fail counts in a transaction of its own.
//   - A final failure, or the last allowed attempt, records the claim as FAILED and stores
//     the whole message as a dead letter in one transaction; a claim that was completed or
//     is in flight meanwhile is left alone and reported.
//   - Storing the same dead letter again stores nothing more.
//   - The metadata and payload of a dead letter are preserved byte for byte.
//
// # The contract of Batches
//
// Taking:
//
//   - A batch takes the requested claims that are free. The others are reported as by [Inbox.Begin]: held, with
//     record and fingerprint, or in flight.
//   - A batch never waits, regardless of [Claim.Wait] or of overlapping batches. Each claim has one effect.
//   - If no claim was free, nothing is open.
//   - If a claim is refused, a [*ClaimError] identifies it and no claim is taken. Shadow claims are refused.
//   - An intent with a stable time is claimed once, in a batch or alone.
//
// Handling:
//
//   - The claims and writes of a batch commit atomically.
//   - A claim that was dropped is free when its batch has ended.
//   - If a handler aborts the transaction, Done or Commit identifies it, and nothing is committed.
//   - After Done the transaction is closed to that handler, but open to the next.
//   - A handler sees the claims of its own batch as in flight until they are done, then as completed.
//   - Messages have the same ids as without batching, and are read in append order.
//   - Commit and Rollback behave like those of a [Unit].
//
// # The contract of an Outbox
//
// Appending:
//
//   - A unit's messages become readable only when it commits, and never if it is rolled back or aborted.
//   - Appending requires an open unit.
//   - A message is preserved byte for byte, and its id is the same on every run of the intent. An invalid message is
//     refused with an error that names the fields, and nothing is stored.
//   - Messages of one unit and key are numbered in the order in which they were appended.
//   - A delayed message becomes readable when it is due.
//   - With [Canceler], a delayed message is either canceled by a unit that commits, or becomes readable, never both.
//
// Windows:
//
//   - Each message is in exactly one window, whichever units are open and whenever they end. An open unit never
//     delays the messages of another.
//   - If a unit could see another unit's message, its own messages in that bucket are in a later window, or later in
//     the same one.
//   - Tidy removes exactly the messages that every bucket has passed.
//
// Leases:
//
//   - A bucket has one owner at a time, under an epoch that increases with each takeover. A former owner's write is
//     refused as a whole with [ErrLeaseLost].
//   - Live relays share the buckets evenly. Unowned buckets go to relays that have less than their share.
//   - A cursor is returned as it was saved.
//
// Parking:
//
//   - The parked messages of a key become due in order. A dead message blocks its key until it is released, retried
//     or dropped.
//   - An operator's change is recorded in the same transaction, with who and why.
//
// # The contract of Records
//
// Owning:
//
//   - Of all concurrent claims of one id, exactly one owns the record; the others find it, with its fingerprint and
//     scope. An owner whose reply was lost gets its lease when it retries.
//   - A live lease cannot be reclaimed. An expired one is taken over by exactly one caller, unless it was extended
//     just before.
//   - Once a record is taken over, released, settled, renewed or resolved, writes by its former owner fail with
//     [dedup.ErrLeaseLost].
//   - An owner whose lease has expired still owns the record until it is taken over.
//   - A run whose owner died counts as an attempt. A released run counts if [Release.Counted] is set.
//   - New keys beyond [RecordClaim.NewKeys] are refused for the rest of the minute. Duplicates
//     and other scopes are not.
//   - A withheld key and its scope are stored as digests only.
//
// Settling:
//
//   - A record's final state commits atomically with the accompanying writes, messages and dead letter. If the write
//     fails, panics or aborts the transaction, the owner keeps the record.
//   - A record cannot be taken over while it is being settled, and duplicates do not wait for that.
//   - An answer is preserved byte for byte. One that was omitted, or expired before its record, is marked as such;
//     the record stays.
//   - A new generation begins only where the outcome is known. It has no attempts, answer or
//     failure, and its messages have ids of their own.
//
// Calling providers:
//
//   - Within a generation a call keeps its first key, whichever owner repeats it. A repeat with other parameters is
//     refused, unless the earlier tries did nothing.
//   - After the provider window, a call that may have taken effect is not repeated. A call that did nothing does not
//     start the window.
//   - A call keeps its first reference and its latest windows. A call without a reference is listed with the one
//     derived from its intent and step, unless the key is withheld.
//   - Opening a call requires a live lease; recording its outcome does not. However, a former owner's call that did
//     nothing proves nothing about the calls of later owners.
//
// Resolving:
//
//   - A record is unresolved if its owner is silent or released it with an unknown outcome, or if it failed as
//     indeterminate. Shadow records are not, nor are records that are owned, were released for a retry, or have a
//     known outcome.
//   - A record is resolved only if it is unchanged since it was read. The resolution is recorded in the same
//     transaction, with who and why.
//   - A reopened record runs on its next delivery as if for the first time: its attempts and provider windows are
//     reset. Only its provider keys remain.
//
// # The contract of Repairs
//
// Redriving:
//
//   - A redrive atomically removes the letter, allows its intent to run again, and appends its message to the outbox
//     with the original id, payload and producer's metadata. Of several redrives of a letter, one succeeds.
//   - Without [RedriveOrder.AsNew], an intent is not run again if it took effect through another message, or may
//     have: it is old enough to have been swept, or a provider call may have had an effect.
//   - Even with AsNew, a key that belongs to another intent is not taken from it, an unknown outcome must be resolved
//     first, and an intent in progress is left alone.
//   - A compensated intent never runs again: the compensation relied on its failure, and will not be repeated.
//   - An order that states the letter's expected state changes nothing if the state differs.
//   - A claim is removed, along with its count of failed runs. A terminal record begins its next generation, with new
//     provider keys, and awaits delivery. A record that already awaits delivery is unchanged.
//   - Messages sent by a claim's handler keep their ids, so receivers deduplicate them. Those of a new generation get
//     new ids.
//   - A message from a broker that drops duplicates is delayed until the broker has forgotten its id.
//   - If a redriven message becomes a letter again, its forecast has the time of its first letter.
//
// Forgetting:
//
//   - A forgotten claim may be taken again. A claim that has a dead letter is kept.
//   - Each change is recorded in the transaction that makes it, with who and why.
//
// # The contract of Sagas
//
//   - Of all concurrent openings of one id, exactly one stores an instance; the others find it, with its fingerprint.
//     An instance opened in a unit of work becomes visible only when that commits.
//   - A change's writes commit atomically with the instance's new state, log and messages. If the change fails,
//     panics or aborts the transaction, the instance is unchanged.
//   - Changes to one instance are serialized, and each sees the result of the previous one. A change based on an
//     earlier read is not saved if the instance has changed since.
//   - A due instance is taken by one runner at a time, and again when the lease expires. The earliest due are taken
//     first; those of a newer definition are skipped. A reset or removed timer does not fire at its old time.
//   - Instances taken twice without any change are kept apart; see [SagaWanted.Suspect].
//   - Data is preserved byte for byte.
//   - The rules of each definition are stored for programs that lack the definition.
//   - An operator's change is recorded in the same transaction, with who and why.
//
// # The contract of Watched
//
//   - The latest report of each process and consumer is kept, with the store's time. After a day it is dropped,
//     unless it is the consumer's last.
//   - A consumer's progress is that of its reporting process that is furthest behind.
//   - If messages have no timestamps, progress advances only while reports arrive, at double speed until it has
//     caught up. After an outage, a consumer therefore lags by the length of the outage.
//   - Unbounded quantities are estimated, or counted up to a limit.
//
// # The contract of Sweeping
//
//   - A claim is deleted when its consumer's retention has passed, not before, by the timestamps of the messages being
//     handled. While the consumer is down or lagging, the claims that its backlog needs are kept, for up to
//     [SweepOrder.Outage].
//   - If the store has its own clock, data must have expired by the sweeper's clock too. A server whose clock was
//     temporarily wrong therefore loses no claim.
//   - The cutoff returned by [Forgetting.Forgotten] advances before claims are deleted. A caller that retakes a deleted
//     claim and then asks sees the new cutoff.
//   - The claim of a dead letter is kept as long as the letter.
//   - A record is kept while it is PROCESSING (unless released for a retry), while its outcome is unknown, and while
//     the saga it was taken for is live. Then its answer is deleted first, and its key is refused as expired for a
//     while.
//   - An ended saga and its log are deleted after its retention. A live saga is never deleted.
//   - One sweeper at a time sweeps each part, and each claim is deleted once.
//   - A dry run changes nothing.
//
// All decisions use the store's clock. The only exception is the sweeper's clock, which can only prevent deletion.
package store
