package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

func connectionChecks() []check {
	return []check{
		{Finding{
			Rule: "pool-below-concurrency", Severity: Risky,
			Means:  "The consumers of a process handle more messages at once than its pool has connections",
			Hurts:  "Messages wait for a connection, miss their ack deadline and are redelivered",
			Remedy: "Raise MaxConns to one connection per concurrent message, plus some for the rest of the program",
		}, poolBelowConcurrency},
		{Finding{
			Rule: "pooler-prepares", Severity: Risky,
			Means:  "Services use named prepared statements, and a probe shows that the pooler does not support them",
			Hurts:  "Queries fail intermittently, whenever they run on a connection that has not prepared the statement",
			Remedy: "Add default_query_exec_mode=exec to the services' connection string, or use PgBouncer 1.21 or newer with max_prepared_statements",
		}, poolerPrepares},
		{Finding{
			Rule: "connections-scarce", Severity: Risky,
			Means:  "The server has hardly any connections left",
			Hurts:  "New processes, such as those of a deployment, may be unable to connect",
			Remedy: "Use smaller pools, add PgBouncer, or raise max_connections",
		}, func(f Facts, find finder) {
			if open, most := f.Overview.Connections, f.Overview.MaxConnections; most > 0 && open > most-most/10 {
				find("", "%d of %d are open", open, most)
			}
		}},
		{Finding{
			Rule: "locks-scarce", Severity: Risky,
			Means:  "The server's shared lock table is more than half full",
			Hurts:  "When it is full, every transaction that needs a lock fails, including those of other programs",
			Remedy: "Raise max_locks_per_transaction, which needs a restart. Until then, lower the subscribers' Batch",
		}, func(f Facts, find finder) {
			if taken, room := f.server.Locks, f.server.MaxLocks; taken > room/2 {
				find("", "%d of about %d are taken", taken, room)
			}
		}},
		{Finding{
			Rule: "connect-timeout-missing", Severity: Risky,
			Means:  "The connection string lists several servers but has no connect_timeout",
			Hurts:  "If the first host hangs, each new connection waits two minutes for it, so no messages are handled even after a failover",
			Remedy: "Add connect_timeout=3 to the connection string, here and in the services",
		}, func(f Facts, find finder) {
			if f.address.Servers > 1 && f.address.ConnectTimeout == 0 {
				find("", "the connection string lists %d servers and has no connect_timeout", f.address.Servers)
			}
		}},
		{Finding{
			Rule: "clock-skew", Severity: Risky,
			Means:  "The clock of a service differs from the database's",
			Hurts:  "Signed webhook timestamps are refused, stable times fall on the wrong day, and logs cannot be compared. Claims use only the database's clock",
			Remedy: "Synchronize both machines with a time server (chrony)",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				if one.Skew.Abs() > 5*time.Second {
					find(one.Consumer.Name, "its clock is off by %s", span(one.Skew.Abs()))
				}
			}
		}},
	}
}

// poolerPrepares also fires when there are no reports, because affected services cannot write any.
func poolerPrepares(f Facts, find finder) {
	if !f.address.ForgetsStatements {
		return
	}
	reports := f.current()
	for _, one := range reports {
		if one.Link.Pooled && one.Link.Prepares {
			find(one.Consumer.Name, "its store prepares statements")
		}
	}
	if len(reports) == 0 {
		find("", "no service has reported that it avoids prepared statements")
	}
}

// partitionsOf returns how many partitions of Kafka a process of a consumer reads, or 0 if that is not known.
func partitionsOf(report store.Reported, fact servicestate.Standing) int {
	if report.Settings.Broker != "kafka" || fact.Members == nil || *fact.Members == 0 {
		return 0
	}
	return (len(fact.Mark.Next) + *fact.Members - 1) / *fact.Members
}

// poolBelowConcurrency sums the concurrency, or else the partitions, of consumers that share a pool. Leased handlers hold no connection.
func poolBelowConcurrency(f Facts, find finder) {
	type process struct {
		connections, wanted int
		consumers           map[string]bool
	}
	processes := make(map[[16]byte]*process)
	for _, one := range f.current() {
		atOnce := cmp.Or(one.Settings.Concurrency, partitionsOf(one, f.standings[one.Consumer.Name]))
		if one.Settings.Path != "transactional" || atOnce == 0 || one.Link.Connections == 0 {
			continue
		}
		p := processes[one.Process]
		if p == nil {
			p = &process{consumers: make(map[string]bool)}
			processes[one.Process] = p
		}
		p.connections = max(p.connections, one.Link.Connections)
		p.wanted += atOnce
		p.consumers[one.Consumer.Name] = true
	}
	for _, p := range processes {
		if p.wanted > p.connections {
			find(strings.Join(slices.Sorted(maps.Keys(p.consumers)), ", "), "%d messages at once, %d connections", p.wanted, p.connections)
		}
	}
}
