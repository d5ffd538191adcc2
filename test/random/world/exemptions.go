package world

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// exemption is a limit of a promise, with the sentence that states it and that sentence's page in docs.
type exemption struct{ name, page, sentence string }

// exemptions has all that the judge lets go, or that stories leave out.
var exemptions []*exemption

func exempt(name, page, sentence string) *exemption {
	exemptions = append(exemptions, &exemption{name, page, sentence})
	return exemptions[len(exemptions)-1]
}

// The judge lets these go, each for one message at one consumer.
var (
	// A topic may get an event twice, if the relay's second copy comes after the broker has deleted the first. No receiver may take it twice.
	copyOutlasts = exempt("copy-outlasts", "guarantees.md", "a second copy of an event after the retention, that copy may run again, and the relay warns.")
	// An event that was published after a backup may be published again after the restore.
	restoreRepeats = exempt("restore-repeats", "guarantees.md", "a handler that runs again after a restore publishes its messages again, with the same IDs.")
	// A request may repeat its payment, and so may a consumer that can't check. Such a consumer's message may pass lost ones.
	untilItIsKnown = exempt("until-it-is-known", "guarantees.md",
		"It overtakes the lost work, and a payment has only its idempotency key at the provider to protect it.")
	// A message has lost its turn at the consumer whose dead letter it was, if its program has asked for that, or calls a consumer's own Deliver.
	lettersArePassed = exempt("letters-are-passed", "guarantees.md", "With `ContinueKey`, later messages overtake a dead letter")
	// With HoldKey, that holds for two classes of letters.
	keyHoldsNothing = exempt("key-holds-nothing", "flow.md", "A letter for a reused or expired idempotency key holds nothing.")
	// With ContinueKey, a credit that was sent before the deployment of its handler has no turn.
	unhandledIsPassed = exempt("unhandled-is-passed", "guarantees.md", "or a message whose [type has no handler](types.md#types).")
	// With Abandon, an invoice whose own payment has met a fault need not be paid or booked.
	abandons = exempt("abandons", "guarantees.md", "An unknown outcome is repeated only if the [recovery path](payments.md#recovery-paths) allows it.")
	// A consumer owes nothing for a message that was waiting in its database at an erasure, nor for a duplicate of that.
	erasureDrops = exempt("erasure-drops", "guarantees.md", "and messages that `erase --drop` removes, are never handled.")
	// Nor for one that the broker has deleted before its ack, once `oncebox stuck` has named a loss of that consumer.
	lossIsSaid = exempt("loss-is-said", "guarantees.md",
		"If the broker deletes messages that a consumer has not read, the service reports that until an operator answers.")
	// No event is owed if the retirement of a rebuilt consumer has named its letter.
	unpublishedIsListed = exempt("unpublished-is-listed", "guarantees.md", "the command lists its dead letters for which neither consumer has published events.")
	// A job owes no run for a time at which it could not run, unless it catches up on all.
	missedTimes = exempt("missed-times", "jobs.md", "| several times were missed | only the latest time is run |")
	// A client that has tried for six days is owed no answer. Nor does a producer resend after that time.
	withinRetention = exempt("within-retention", "guarantees.md", "under a stable [key](consumers.md#keys), within the\n  [retention](consumers.md#retention).")

	// A purchase may turn back once its command has waited until its timeout for something that it needs; see [world.noteWait].
	commandTimesOut = exempt("command-times-out", "sagas.md", "| gets no answer to its command in 15 minutes ([`Timeout`](#timeouts)) | the saga undoes this step")
	// That may be a pause of its receiver, if the pause has warned of it.
	pauseIsSaid = exempt("pause-is-said", "sagas.md", "`oncebox consumers pause` says which sagas turn back, and when.")
	// Or the operator, if its own payment has met a fault.
	unknownWaits = exempt("unknown-waits", "guarantees.md", "If it does not allow a repeat, an operator may have to check the call.")
	// It may also turn back if its own answer or payment is lost, or has expired.
	goneHoldsNothing = exempt("gone-holds-nothing", "guarantees.md", "The timeout does not wait for a message that has expired, or whose loss at the broker an operator has acknowledged.")
	// Or if its command has waited past its receiver's retention.
	oldCommand = exempt("old-command", "sagas.md", "A command of that age does not run.")
)

// Stories leave these out.
var (
	// After a change of keys, nothing from before it is resent or replayed.
	stableKey = exempt("stable-key", "guarantees.md", "under a stable [key](consumers.md#keys)")
	// Nor is a backup from before it restored, if a receiver goes by IDs that derive from those keys.
	backupAfterRekey = exempt("backup-after-rekey", "guarantees.md", "the events that it publishes again get other IDs, and the service warns of that.")
	// Each restore is declared, and its backup is young enough for the broker to replay what has come since.
	restoreByProcedure = exempt("restore-by-procedure", "guarantees.md", "Follow the [procedure](restore.md).")
	// No backup is from before a job's first report.
	newJob = exempt("new-job", "jobs.md", "| the database does not know the job or its schedule yet | earlier times are not run |")
	// The broker of a loop deletes nothing.
	loopSeesNoLoss = exempt("loop-sees-no-loss", "guarantees.md", "This needs [Kafka, NATS or Postgres](lifecycle.md#where-a-consumer-stands) as the broker")
	// A consumer without a service is not paused.
	pauseNeedsService = exempt("pause-needs-service", "guarantees.md", "A [service](service.md) keeps the promises of its parts, and these:")
	// Under RetryFailure no payment is given up, since any copy of its message runs again.
	failureIsRetried = exempt("failure-is-retried", "payments.md", "RetryFailure")
)

// usage has the exemptions that have mattered in a history.
type usage map[*exemption]bool

// lets reports whether an exemption applies, and notes that. None applies if it is nil.
func (u usage) lets(one *exemption, applies bool) bool {
	if applies = applies && one != nil; applies {
		u[one] = true
	}
	return applies
}

// effectOf returns what a consumer books for a message.
func (r reader) effectOf(metadata map[string]string) string {
	if r.topic == topicDepot || r.topic == topicTill {
		return metadata["name"]
	}
	return r.name
}

// unread returns what each consumer has not acked.
func (w *world) unread() map[reader][]site.Message {
	all := make(map[reader][]site.Message)
	for _, r := range w.readers(w.program) {
		all[r] = w.site.Unread(r.name, r.topic)
	}
	return all
}

// noteDeletions notes those of some unread messages that the broker has deleted by now.
func (w *world) noteDeletions(unread map[reader][]site.Message, isCertain bool) {
	for r, messages := range unread {
		for _, one := range messages {
			if w.isDeleted(one.At) {
				w.ledger.deleted[r.name] = append(w.ledger.deleted[r.name], one)
				w.ledger.unreported[r.name] = w.ledger.unreported[r.name] || isCertain
			}
		}
	}
}

// giveUpLost is what the operator does about a reported loss. It reports whether the consumer can have had one.
func (w *world) giveUpLost(r reader) bool {
	delete(w.ledger.unreported, r.name)
	for _, one := range w.ledger.deleted[r.name] {
		id := idIn(one.Payload)
		w.ledger.lost[lineOf(r.name, one.ID)], w.ledger.lost[lineOf(r.effectOf(one.Metadata), id)] = true, true
		if movesSagas(r.name) {
			w.ledger.intent(id).turnsBack = goneHoldsNothing
		}
	}
	return len(w.ledger.deleted[r.name]) > 0
}

// noteErasure notes the messages of an order that its consumers have taken from the broker, and may not have handled.
func (w *world) noteErasure(of *intent) {
	shop := w.homes["shop"]
	copies := slices.DeleteFunc(slices.Clone(w.ledger.copies), func(one sentCopy) bool { return one.of != of })
	for r, unread := range w.unread() {
		if r.topic != topicOrders || len(copies) == 1 && w.isBooked(r.name, of) {
			continue
		}
		reads := w.isUp(shop) && !w.ledger.isPaused(r.name) // it may have stored a message that it has not acked yet
		rereads := len(shop.restores) > 0 || slices.ContainsFunc(w.story, func(s step) bool { return s.Verb == "replay" && s.Name == r.name })
		for _, one := range copies {
			if reads || rereads || !slices.ContainsFunc(unread, func(m site.Message) bool { return m.ID == one.id }) {
				w.ledger.work[shop.number].erased[lineOf(r.name, of.Name)] = true
			}
		}
	}
}

// noteBreaks looks whether a process has been killed or has lost an answer, since the last look.
func (w *world) noteBreaks() {
	db, broken := w.homes["payments"], false
	for _, p := range db.processes {
		breaks := p.link.LostAnswers()
		if bell.Closed(p.link.Killed()) {
			breaks++
		}
		broken, p.breaks = broken || breaks > p.breaks, breaks
	}
	if broken || !db.restoredFrom.IsZero() || time.Now().Before(db.heldUntil) {
		w.noteDoubt(db)
	}
	w.paidLines = w.books(db)
}

// noteDoubt is for a fault of a database or its process. It may leave the outcome of each payment unknown that was not booked before.
func (w *world) noteDoubt(db *database) {
	for _, one := range w.ledger.intents {
		for _, effect := range []string{"paying", "charge", "refund"} {
			if line := lineOf(effect, one.Name); db == w.homes["payments"] && !slices.Contains(w.paidLines, line) {
				w.ledger.mark(doubted, line)
			}
		}
	}
}

// commandTimeout is a saga's default, less what retries and takeovers may add to an outage.
const commandTimeout = 15*time.Minute - 3*time.Minute

// noteWait is called before time passes, with all processes halted or not. It adds that time to the wait of each purchase whose
// next command can't be answered. Nothing else is a cause to turn back, and what has reached the broker in time counts.
func (w *world) noteWait(length time.Duration, halted bool) {
	for _, one := range w.ledger.intents {
		if one.Verb != "checkout" || w.isBooked("confirm", one) || w.isBooked("reject", one) {
			continue
		}
		if cause := w.hindranceOf(one, halted); cause != nil {
			if one.waited += length; one.waited >= commandTimeout {
				one.turnsBack = cause
			}
		}
	}
}

// hindranceOf returns why a purchase gets no answer to one of the commands that it still needs, or nil.
func (w *world) hindranceOf(one *intent, halted bool) *exemption {
	sent := func(topic string) int {
		ids := make(map[string]bool)
		for _, m := range w.site.Stored(topic) {
			if idIn(m.Payload) == one.Name {
				ids[m.ID] = true
			}
		}
		return len(ids)
	}
	needsOperator := w.setup.HasAny("manual", "checkout-com", "gocardless") || w.setup.Has("reconciler") && one.Has("split") ||
		w.ledger.is(spoiled, lineOf("charge", one.Name)) || len(w.homes["payments"].restores) > 0
	for _, r := range receivers[min(sent(topicAnswers), one.commands()):one.commands()] {
		inOutbox := sent(r.topic) == 0 && !w.isUp(w.homes["shop"])
		switch {
		case halted, !w.isUp(w.homes[r.service]), inOutbox, w.ledger.is(refused, one.Name),
			r.name == "stock" && w.ledger.is(failed, lineOf("reserve", one.Name)), r.name == "till" && w.bank.isAway():
			return commandTimesOut
		case w.ledger.isPaused(r.name) && w.ledger.warned[r.name]:
			return pauseIsSaid
		case r.name == "till" && needsOperator && w.ledger.is(doubted, lineOf("charge", one.Name)):
			return unknownWaits
		}
	}
	return nil
}

// receivers take the commands of a purchase, in this order.
var receivers = []reader{{"stock", topicDepot, "depot"}, {"till", topicTill, "payments"}}

// jobWithin is how long a job's run may take to begin, after a kill.
const jobWithin = 3 * time.Minute

// noteUptime owes each run of a job that could have begun since a time.
func (w *world) noteUptime(since time.Time) {
	shop := w.homes["shop"]
	if !w.isUp(shop) || !shop.restoredFrom.IsZero() {
		return
	}
	for _, job := range w.jobs() {
		for at := since.Add(jobWithin).Truncate(job.every); time.Since(at) >= jobWithin && time.Since(since) >= jobWithin; at = at.Add(job.every) {
			w.ledger.work[shop.number].due[job.lineAt(at)] = job.effect != "charge" || !w.bank.isAway()
		}
	}
}
