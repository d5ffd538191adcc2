package doctor

import (
	"time"

	"github.com/oncebox/oncebox/internal/repair"
)

func outboxChecks() []check {
	return []check{
		{Rule{
			Name: "outbox-restored", Severity: Wrong,
			Means:  "The outbox was copied from another server, for example by restoring a dump, and relays refuse it",
			Hurts:  "No messages are published until an operator resets the outbox",
			Remedy: "Stop all relays, then run " + repair.Mention(repair.ResetOutbox{}) + ". Unpublished messages are sent when the relays restart",
		}, func(f Facts, find finder) {
			if f.Restored {
				find("", "its transaction IDs come from another server")
			}
		}},
		{Rule{
			Name: "relay-missing", Severity: Wrong,
			Means:  "Messages are waiting in the outbox, and no relay is running",
			Hurts:  "Committed messages are not published, and the outbox grows",
			Remedy: "Run an outbox.Relay in one of the services; it publishes the backlog",
		}, func(f Facts, find finder) {
			if oldest := f.oldestMessage(); f.Outbox.Relays == 0 && !f.Restored && oldest > time.Minute {
				find("", "the oldest message has waited for %s", span(oldest))
			}
		}},
		{Rule{
			Name: "relay-behind", Severity: Risky,
			Means:  "Relays are running, but messages have waited for more than 10 minutes",
			Hurts:  "Consumers receive the messages late",
			Remedy: "Check that the broker accepts messages, then see Relay behind in docs/operations.md",
		}, func(f Facts, find finder) {
			if oldest := f.oldestMessage(); f.Outbox.Relays > 0 && oldest > 10*time.Minute {
				find("", "the oldest message has waited for %s", span(oldest))
			}
		}},
		{Rule{
			Name: "outbox-dead", Severity: Risky,
			Means:  "Messages in the outbox are dead, and are no longer retried",
			Hurts:  "They block all later messages with the same ordering key",
			Remedy: "Read the error in " + repair.Mention(repair.ListParked{}) + ", fix the cause, then run " + repair.Mention(repair.ChangeParked{Verb: repair.RetryParked}) + ". Otherwise `skip` or `drop` the messages",
		}, func(f Facts, find finder) {
			if f.Outbox.Dead > 0 {
				find("", "%d messages", f.Outbox.Dead)
			}
		}},
	}
}

func (f Facts) oldestMessage() (age time.Duration) {
	for _, bucket := range f.Outbox.Buckets {
		age = max(age, bucket.Oldest)
	}
	return age
}
