package doctor

import (
	"time"

	"github.com/oncebox/oncebox/internal/repair"
)

func outboxChecks() []check {
	return []check{
		{Finding{
			Rule: "outbox-restored", Severity: Wrong,
			Means:  "The outbox was copied from another server, for example by restoring a dump, and relays refuse it",
			Hurts:  "No messages are published until an operator resets the outbox",
			Remedy: "Stop all relays, then run " + repair.Mention(repair.ResetOutbox{}) + ". Unpublished messages are sent when the relays restart",
		}, func(f Facts, find finder) {
			if f.restored {
				find("", "its transaction IDs come from another server")
			}
		}},
		{Finding{
			Rule: "relay-missing", Severity: Wrong,
			Means:  "Messages are waiting in the outbox, and no relay is running",
			Hurts:  "Committed messages are not published, and the outbox grows",
			Remedy: "Run an outbox.Relay in one of the services; it publishes the backlog",
		}, func(f Facts, find finder) {
			if oldest := f.oldestMessage(); f.outbox.Relays == 0 && !f.restored && oldest > time.Minute {
				find("", "the oldest message has waited for %s", span(oldest))
			}
		}},
		{Finding{
			Rule: "relay-behind", Severity: Risky,
			Means:  "Relays are running, but messages have waited for more than 10 minutes",
			Hurts:  "Consumers receive the messages late",
			Remedy: "Check that the broker accepts messages, then see Relay behind in docs/operations.md",
		}, func(f Facts, find finder) {
			if oldest := f.oldestMessage(); f.outbox.Relays > 0 && oldest > 10*time.Minute {
				find("", "the oldest message has waited for %s", span(oldest))
			}
		}},
		{Finding{
			Rule: "outbox-dead", Severity: Risky,
			Means:  "Messages in the outbox are dead, and are no longer retried",
			Hurts:  "They block all later messages with the same ordering key",
			Remedy: "Read the error in " + repair.Mention(repair.ListParked{}) + ", fix the cause, then run " + repair.Mention(repair.ChangeParked{Verb: repair.RetryParked}) + ". Otherwise `skip` or `drop` the messages",
		}, func(f Facts, find finder) {
			if f.outbox.Dead > 0 {
				find("", "%d messages", f.outbox.Dead)
			}
		}},
	}
}

func (f Facts) oldestMessage() (age time.Duration) {
	for _, bucket := range f.outbox.Buckets {
		age = max(age, bucket.Oldest)
	}
	return age
}
