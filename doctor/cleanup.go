package doctor

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// sweptWithin is generous: by default, sweepers visit every part every 10 minutes.
const sweptWithin = day

// manyClaims is the table size at which random keys become expensive: each insert touches a different page.
const manyClaims = 10_000_000

func cleanupChecks() []check {
	return []check{
		{Finding{
			Rule: "never-swept", Severity: Wrong,
			Means:  "The store has never been swept, so claims are never deleted",
			Hurts:  "The store grows without bound, and becomes slower and more expensive",
			Remedy: "Run a consumer.Sweeper in one of the services, or " + repair.Mention(repair.Sweep{}) + " every hour",
		}, func(f Facts, find finder) {
			if f.oldestConsumer() < sweptWithin {
				return
			}
			for _, part := range f.Overview.Sweeps {
				if part.DoneAt.IsZero() {
					find(string(part.Part), "never swept")
				}
			}
		}},
		{Finding{
			Rule: "sweeper-stopped", Severity: Risky,
			Means:  "The sweeper has stopped, or does not finish its passes",
			Hurts:  "Expired rows are not deleted, so the store keeps growing",
			Remedy: "Check that a Sweeper is running, and read its log. If it never finishes a pass, raise its Budget or lower its Pause",
		}, func(f Facts, find finder) {
			for _, part := range f.Overview.Sweeps {
				if ago := f.Now.Sub(part.DoneAt); !part.DoneAt.IsZero() && ago > sweptWithin {
					find(string(part.Part), "last swept %s ago", span(ago))
				}
			}
		}},
		{Finding{
			Rule: "consumer-behind", Severity: Risky,
			Means:  "A consumer is behind by more than half its Retention, or has received no message for that long",
			Hurts:  "The claims that its backlog needs are close to expiry. The sweeper delays their deletion by at most its Outage setting, and the store grows meanwhile",
			Remedy: "Start the consumer, or run more processes. If it was removed, run " + repair.Mention(repair.RetireConsumer{}) + ". If it is idle, ignore this",
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if one.SeenAt.IsZero() || one.Shadow || f.Now.Sub(one.SeenAt) > forgottenAfter || triage.IsRetired(f.Reports, one.Name) || f.pauses.Has(one.Name) {
					continue
				}
				switch silent := f.Now.Sub(one.SeenAt); {
				case one.Behind > one.Retention/2:
					find(one.Name, "behind by %s, claims are kept for %s", span(one.Behind), span(one.Retention))
				case one.Behind+silent > one.Retention/2 && f.queued(one.Name):
					find(one.Name, "no message for %s, claims are kept for %s", span(silent), span(one.Retention))
				}
			}
		}},
		{Finding{
			Rule: "dead-rows", Severity: Risky,
			Means:  "A table has more dead rows than live rows",
			Hurts:  "Autovacuum is too slow or is blocked, so the table takes twice the space and gets slower",
			Remedy: "Look for open transactions (long-transaction, replication-slot); lower autovacuum_vacuum_cost_delay",
		}, func(f Facts, find finder) {
			const enough = 100_000
			for _, one := range f.Overview.Tables {
				if one.DeadRows > enough && one.DeadRows > one.Rows {
					find(one.Name, "%d dead rows, %d live rows", one.DeadRows, one.Rows)
				}
			}
		}},
		{Finding{
			Rule: "random-keys", Severity: Advice,
			Means:  "The table of claims without a stable time is large",
			Hurts:  "Each claim touches a different page, which is written to the WAL in full after each checkpoint: up to 7 kB per message",
			Remedy: "Use consumer.WithTime if messages carry a time that is the same on each retry. Set checkpoint_timeout to 15 to 30 minutes, and max_wal_size to match",
		}, randomKeys},
	}
}

func randomKeys(f Facts, find finder) {
	if f.untimed < manyClaims {
		return
	}
	for _, one := range f.current() {
		if one.Settings.Path == "transactional" && !one.Settings.StableTime && one.Settings.Answers == "" { // an endpoint has records instead
			find("inbox", "about %d million claims, checkpoint_timeout is %s s", f.untimed/1_000_000, f.server.Settings["checkpoint_timeout"])
			return
		}
	}
}

// queued reports whether a backlog can build up while the consumer is down: it handles messages, not requests.
func (f Facts) queued(consumer string) bool {
	return slices.ContainsFunc(f.Reports, func(one store.Reported) bool {
		return one.Consumer.Name == consumer && one.Settings.Front == "messages"
	})
}

// oldestConsumer returns the time since the first consumer was registered, or zero if there is none. Consumers without
// a registration time predate the sweeper.
func (f Facts) oldestConsumer() (age time.Duration) {
	for _, one := range f.Overview.Consumers {
		age = max(age, f.since(one))
	}
	return age
}

func (f Facts) since(one store.ConsumerState) time.Duration {
	if one.Since.IsZero() {
		return forgottenAfter
	}
	return f.Now.Sub(one.Since)
}
