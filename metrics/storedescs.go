package metrics

import "github.com/prometheus/client_golang/prometheus"

// storeDescs describe the metrics of the store.
type storeDescs struct {
	all []*prometheus.Desc

	up, needs                                               *prometheus.Desc
	rows, bytes, deadRows, inserted                         *prometheus.Desc
	transaction, connections, maxConnections, swept         *prometheus.Desc
	letters, pending, processing, behind, reported, timeout *prometheus.Desc
	sagas, parkedSagas, sagaParkedFor, sagaDueFor           *prometheus.Desc
	oldest, parked, dead, delayed, relays, unowned, onDisk  *prometheus.Desc
	deferred, deferredKeys, deferredFor, overdue, unretried *prometheus.Desc
	held, behindHeld, unread                                *prometheus.Desc
	cursorAge                                               *prometheus.Desc
}

func newStoreDescs() *storeDescs {
	d := new(storeDescs)
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		made := prometheus.NewDesc(name, help, labels, nil)
		d.all = append(d.all, made)
		return made
	}
	d.up = desc("oncebox_store_up", "1 if the last read of the store succeeded.")
	d.needs = desc("oncebox_needs_operator", "Things that need an operator, by rule; 1 for a state, and 0 if the rule does not hold.", "rule", "of")

	d.rows = desc("idempotency_store_size", "Rows of a table, estimated.", "table")
	d.bytes = desc("oncebox_table_bytes", "Size of a table on disk, with its indexes.", "table")
	d.deadRows = desc("oncebox_table_dead_rows", "Rows of a table that await vacuum, estimated.", "table")
	d.inserted = desc("oncebox_table_inserted_total", "Rows inserted into a table, from the server's statistics.", "table")
	d.transaction = desc("oncebox_oldest_transaction_seconds", "Age of the oldest open transaction, which stops vacuum from freeing space.")
	d.connections = desc("oncebox_connections", "Connections that are open on the server.")
	d.maxConnections = desc("oncebox_connections_max", "Connections that the server allows.")
	d.swept = desc("oncebox_sweep_last_success_timestamp_seconds", "When a part of the store was last swept by any sweeper; 0 for never.", "part")

	d.letters = desc("oncebox_dead_letters_stored", "Dead letters that need an operator, up to 10,000.", "consumer")
	d.pending = desc("oncebox_reconciliations_pending", "Records whose outcome is unknown, up to 20,000.", "consumer")
	d.processing = desc("oncebox_records_processing", "Records in progress, up to 10,000.", "consumer")
	d.behind = desc("oncebox_consumer_behind_seconds", "Age of a consumer's oldest unread message or, if its broker does not tell, of those that it received last.", "consumer")
	d.unread = desc("oncebox_consumer_unread_messages", "Messages that a consumer of a service has not acked, by its broker; missing while nobody knows.", "consumer")
	d.reported = desc("oncebox_consumer_report_age_seconds", "Time since a consumer last reported. It reports only while messages arrive.", "consumer")
	d.timeout = desc("oncebox_handler_timeout_seconds", "A consumer's HandlerTimeout, as last reported.", "consumer")

	d.deferred = desc("oncebox_deferred_messages", "Messages that wait in the database, up to 10,000.", "consumer")
	d.deferredKeys = desc("oncebox_deferred_keys", "Ordering keys that have deferred messages, up to 10,000.", "consumer")
	d.deferredFor = desc("oncebox_deferred_oldest_age_seconds", "Time since the oldest deferred message was deferred; 0 for none.", "consumer")
	d.overdue = desc("oncebox_deferred_overdue_seconds", "Longest time that a deferred message has been due; 0 for none.", "consumer")
	d.unretried = desc("oncebox_deferred_unretried_seconds", "Longest time that a deferred message has been due while no process looked after its topic.", "consumer")
	d.held = desc("oncebox_held_keys", "Ordering keys that a dead letter holds, up to 10,000.", "consumer")
	d.behindHeld = desc("oncebox_held_messages", "Messages that wait behind a dead letter, up to 10,000.", "consumer")

	d.sagas = desc("oncebox_sagas_live", "Instances that have not ended, up to 10,000.", "saga")
	d.parkedSagas = desc("oncebox_sagas_parked", "Instances that need an operator, up to 10,000.", "saga")
	d.sagaParkedFor = desc("oncebox_saga_parked_age_seconds", "How long the longest-parked instance has waited; 0 for none.", "saga")
	d.sagaDueFor = desc("oncebox_saga_due_age_seconds", "Longest time that a due instance has waited for a runner; 0 for none.", "saga")

	d.oldest = desc("oncebox_outbox_oldest_age_seconds", "Age of the oldest message that is not published; 0 for none.")
	d.parked = desc("oncebox_outbox_parked_messages", "Messages that are being retried, or wait behind one that is. Postgres counts up to 10,000.")
	d.dead = desc("oncebox_outbox_dead_messages", "Dead messages, which relays no longer retry. Postgres counts up to 10,000.")
	d.delayed = desc("oncebox_outbox_delayed", "Delayed messages that are not due yet. Postgres counts up to 10,000.")
	d.relays = desc("oncebox_outbox_relays", "Live relays.")
	d.unowned = desc("oncebox_outbox_buckets_unowned", "Buckets that no relay publishes.")
	d.onDisk = desc("oncebox_outbox_bytes", "Size of the outbox on disk.")
	d.cursorAge = desc("oncebox_outbox_cursor_age_seconds", "Longest time since a relay saved its position in a bucket.")
	return d
}
