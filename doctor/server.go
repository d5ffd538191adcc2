package doctor

import (
	"strings"
)

// settings are the server settings that the checks read.
var settings = []string{
	"autovacuum", "checkpoint_timeout", "fsync", "full_page_writes",
	"idle_in_transaction_session_timeout", "track_counts",
}

// wornOut is half of the available transaction IDs. Autovacuum starts freezing at a tenth.
const wornOut = 1_000_000_000

func serverChecks() []check {
	return []check{
		{Finding{
			Rule: "not-durable", Severity: Wrong,
			Means:  "The server confirms a COMMIT before it is on disk",
			Hurts:  "A crash can lose the claims and effects of acked messages, which are never redelivered",
			Remedy: "Set fsync and full_page_writes to on",
		}, func(f Facts, find finder) {
			for _, name := range []string{"fsync", "full_page_writes"} {
				if f.server.Settings[name] == "off" {
					find(name, "off")
				}
			}
		}},
		{Finding{
			Rule: "asynchronous-replicas", Severity: Risky,
			Means:  "The server has replicas, and no COMMIT waits for any of them",
			Hurts:  "A failover to such a replica loses the last commits, although their messages were acked",
			Remedy: "Set synchronous_standby_names, or what your managed service has for it. Ignore this if none of these replicas is ever promoted",
		}, func(f Facts, find finder) {
			if f.server.asynchronous > 0 {
				find("", "all replicas are asynchronous (%d)", f.server.asynchronous)
			}
		}},
		{Finding{
			Rule: "autovacuum-off", Severity: Wrong,
			Means:  "Autovacuum is off, for the server or for tables of the store",
			Hurts:  "The space of swept rows is never freed, query plans go stale, and eventually the server refuses writes",
			Remedy: "Set autovacuum and track_counts to on; ALTER TABLE … RESET (autovacuum_enabled)",
		}, func(f Facts, find finder) {
			for _, name := range []string{"autovacuum", "track_counts"} {
				if f.server.Settings[name] == "off" {
					find(name, "off")
				}
			}
			for _, table := range f.server.Unvacuumed {
				find(table, "autovacuum_enabled is off")
			}
		}},
		{Finding{
			Rule: "wraparound", Severity: Wrong,
			Means:  "Half of the transaction IDs are used up",
			Hurts:  "At two billion the server refuses to write",
			Remedy: "Remove whatever blocks vacuum (long-transaction, prepared-transaction, replication-slot), then VACUUM FREEZE the oldest tables",
		}, func(f Facts, find finder) {
			if f.server.Age > wornOut {
				find("", "the oldest row is %d million transactions old", f.server.Age/1_000_000)
			}
		}},
		{Finding{
			Rule: "replication-slot", Severity: Risky,
			Means:  "An inactive replication slot is retaining WAL",
			Hurts:  "The disk fills up, and then the server stops",
			Remedy: "Start the slot's reader, or drop it with pg_drop_replication_slot. Set max_slot_wal_keep_size",
		}, func(f Facts, find finder) {
			const enough = 1 << 30
			for _, slot := range f.server.Slots {
				if slot.Kept > enough {
					find(slot.Name, "%d GiB are kept for it", slot.Kept>>30)
				}
			}
		}},
		{Finding{
			Rule: "no-business-constraint", Severity: Advice,
			Means:  "Business tables have no unique constraint, except on IDs that the database generates",
			Hurts:  "Claims are the only protection: nothing stops other code from writing a second invoice for one order",
			Remedy: "Add a unique index on the business key, such as CREATE UNIQUE INDEX CONCURRENTLY … ON invoice (order_id)",
		}, func(f Facts, find finder) {
			const shown = 5
			if tables := f.server.Unkeyed; len(tables) > shown {
				find("", "%s and %d more", strings.Join(tables[:shown], ", "), len(tables)-shown)
			} else if len(tables) > 0 {
				find("", "%s", strings.Join(tables, ", "))
			}
		}},
		{Finding{
			Rule: "blind", Severity: Advice,
			Means:  "The doctor's role cannot see the sessions of other roles",
			Hurts:  "The doctor cannot find the services' open transactions",
			Remedy: "GRANT pg_read_all_stats TO the role that runs the doctor",
		}, func(f Facts, find finder) {
			if f.server.Blind {
				find("", "the doctor's role is not a member of pg_read_all_stats")
			}
		}},
		{Finding{
			Rule: "check-left-out", Severity: Advice,
			Means:  "A check was not run, because the store that was given to doctor.Gather lacks a method",
			Hurts:  "The doctor cannot find the problem that the check looks for",
			Remedy: "Give Gather the Postgres store itself, or a wrapper that embeds its own type instead of an interface",
		}, func(f Facts, find finder) {
			for _, one := range f.leftOut {
				find(one.rule, "the store lacks %s", one.lacks)
			}
		}},
	}
}
