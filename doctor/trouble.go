package doctor

import (
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// troubleChecks returns the checks for things that need an operator.
func troubleChecks() []check {
	return []check{
		{Finding{
			Rule: "dead-letters", Severity: Risky,
			Means:  "Messages were dead-lettered within the last day",
			Hurts:  "These messages have not been handled, and more may fail",
			Remedy: "Inspect them with " + repair.Mention(repair.ListLetters{}) + ", fix the cause, then run " + repair.Mention(repair.Redrive{}),
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if ago := f.Now.Sub(one.LetterAt); one.Letters > 0 && ago < day {
					find(name(one), "dead letters: %d, the latest %s ago", one.Letters, span(ago))
				}
			}
		}},
		{Finding{
			Rule: "dead-letters-left", Severity: Advice,
			Means:  "Dead letters have been left for more than a day",
			Hurts:  "These messages are still unhandled, and their claims cannot be swept",
			Remedy: "Run " + repair.Mention(repair.Redrive{}) + " for those that are still needed, and " + repair.Mention(repair.Drop{}) + " for the rest",
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if ago := f.Now.Sub(one.LetterAt); one.Letters > 0 && ago >= day {
					find(name(one), "dead letters: %d, the latest %s ago", one.Letters, span(ago))
				}
			}
		}},
		{Finding{
			Rule: "deferred-unretried", Severity: Risky,
			Means:  "Deferred messages are due, and no process has retried them for 5 minutes",
			Hurts:  "The database has their only copy, so they are not handled. A process that does not defer lets later messages overtake them",
			Remedy: "Run the consumer with `Defer`, under the same name and on the same topic, until `oncebox top` shows none",
		}, func(f Facts, find finder) {
			for _, one := range f.pauses.Excuse(f.deferrals) {
				if triage.IsUnretried(one) {
					find(one.Consumer, "%s deferred, and no process has retried for %s", triage.Messages(one.Messages), span(one.Unretried))
				}
			}
		}},
		{Finding{
			Rule: "outcome-unknown", Severity: Risky,
			Means:  "Effects outside the database have an unknown outcome",
			Hurts:  "A payment may be charged but not booked, or booked but not charged. Later deliveries of these intents wait",
			Remedy: "Check with the provider, then run " + repair.Mention(repair.Resolve{Verb: store.ResolveCompleted}) + ", `fail` or `release`; or run a consumer.Reconciliation",
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if one.Stuck+one.Unresolved > 0 && !one.Shadow {
					find(one.Name, "%d records with an expired lease, %d parked", one.Stuck, one.Unresolved)
				}
			}
		}},
		{Finding{
			Rule: "effect-after-undoing", Severity: Risky,
			Means:  "A step of a saga has taken effect after it was undone",
			Hurts:  "A payment or a reservation may stand for an order that was rejected",
			Remedy: "Undo it by hand; `oncebox dead list --forecast undone` names the instances. Receive the command with oncebox.HandleCommand",
		}, func(f Facts, find finder) {
			for _, one := range f.lateEffects {
				find(one.Whose, "%s", one.What)
			}
		}},
		{Finding{
			Rule: "sagas-parked", Severity: Risky,
			Means:  "Sagas have waited for an operator for more than an hour",
			Hurts:  "They are half done: stock may be reserved, or money taken",
			Remedy: "Run " + repair.Mention(repair.ListSagas{}) + ", then look up each status under Parked sagas in docs/operations.md",
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if ago := f.Now.Sub(one.ParkedAt); one.Parked > 0 && ago > time.Hour {
					find(one.Name, "%d are parked, the first %s ago", one.Parked, span(ago))
				}
			}
		}},
	}
}
