package doctor

func leaseChecks() []check {
	return []check{
		{Finding{
			Rule: "lease-below-run", Severity: Wrong,
			Means:  "A handler ran longer than its lease, and the heartbeat is off",
			Hurts:  "Another process takes over the intent while the first is still running, so the call is made twice",
			Remedy: "Turn the heartbeat on (NoHeartbeat: false), or make Lease longer than the slowest run",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if set := one.Settings; set.NoHeartbeat && set.Lease > 0 && one.Slowest >= set.Lease {
					find(one.Consumer.Name, "a run took %s, the lease is %s", span(one.Slowest), span(set.Lease))
				}
			}
		}},
		{Finding{
			Rule: "timeout-ignored", Severity: Risky,
			Means:  "A handler keeps running after its HandlerTimeout",
			Hurts:  "It holds its connection, claim and locks until it returns, and its work is then rolled back",
			Remedy: "Pass the message's context to everything that the handler calls",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if limit := one.Settings.HandlerTimeout; limit > 0 && one.Slowest > limit+limit/4 {
					find(one.Consumer.Name, "a run took %s, HandlerTimeout is %s", span(one.Slowest), span(limit))
				}
			}
		}},
		{Finding{
			Rule: "timeout-near", Severity: Risky,
			Means:  "A handler's run time is close to its HandlerTimeout, or above it",
			Hurts:  "Runs that time out are rolled back and retried, and end as dead letters",
			Remedy: "Find what the handler waits for, such as a pool connection. Make it faster, or raise HandlerTimeout and keep the broker's ack deadline above it",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if limit := one.Settings.HandlerTimeout; limit > 0 && one.Slowest > limit-limit/5 && one.Slowest <= limit+limit/4 {
					find(one.Consumer.Name, "a run took %s, HandlerTimeout is %s", span(one.Slowest), span(limit))
				}
			}
		}},
	}
}
