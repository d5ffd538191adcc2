package admin

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// watchStatements are about the store as a whole.
type watchStatements struct {
	report, reports, retire, server, tables, sweeps, consumers string

	findReports map[store.ReportSet]string
}

func newWatchStatements(in func(string) string) watchStatements {
	return watchStatements{
		report: in(saveReport), reports: in(listReports), findReports: findReportsBySet(in), retire: in(retireJob),
		server: in(serverState), tables: in(tableStates), sweeps: in(sweepStates), consumers: in(ConsumerStates),
	}
}

const firstBegin = `
SELECT min(xact_start)
FROM pg_stat_activity
WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`

// oldestOfLogin finds the service's own transactions, which SET ROLE hides from serverState. It must be the last of its transaction.
const oldestOfLogin = `
SELECT coalesce(extract(epoch FROM clock_timestamp() - CASE WHEN ` + db.ActAsLogin + ` IS NOT NULL THEN (` + firstBegin + `) END), 0)::float8
WHERE current_user <> session_user`

// serverState sees other roles' transactions only with pg_read_all_stats. Prepared transactions count as open.
const serverState = `
SELECT oncebox.clock(),
       coalesce(extract(epoch FROM clock_timestamp() - least(
         (` + firstBegin + `),
         (SELECT min(prepared) FROM pg_prepared_xacts WHERE database = current_database())
       )), 0)::float8,
       (SELECT coalesce(sum(numbackends), 0) FROM pg_stat_database)::bigint,
       current_setting('max_connections')::bigint`

// tableStates estimates rows as the planner does, from the current table size and the last measured rows per page,
// or else from the server's counters. It skips the total size of empty tables, which most of a ring's are.
const tableStates = `
WITH in_schema AS MATERIALIZED (
  SELECT oid, relname, reltuples, relpages
  FROM pg_class
  WHERE relkind = 'r' AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'oncebox.consumer'::regclass)
)
SELECT named.name,
       sum(CASE WHEN found.reltuples > 0 AND found.relpages > 0
           THEN found.reltuples / found.relpages * (found.size / current_setting('block_size')::bigint)
           ELSE pg_stat_get_live_tuples(found.oid) END)::bigint,
       sum(pg_stat_get_dead_tuples(found.oid))::bigint,
       coalesce(sum(pg_total_relation_size(found.oid)) FILTER (WHERE found.size > 0), 0)::bigint,
       sum(pg_stat_get_tuples_inserted(found.oid))::bigint
FROM (VALUES
  ('attempts', '^inbox_attempt$'), ('claims', '^inbox(_day_[0-9]+)?$'), ('dead_letters', '^dead_letter$'),
  ('outbox', '^outbox_slot_[0-9]+$'), ('provider_keys', '^provider_key$'), ('records', '^idempotency_store$'),
  ('saga_log', '^saga_log$'), ('sagas', '^saga$')
) AS named (name, pattern)
CROSS JOIN LATERAL (
  SELECT oid, reltuples, relpages, pg_relation_size(oid) AS size FROM in_schema WHERE relname ~ named.pattern OFFSET 0
) AS found
GROUP BY named.name
ORDER BY named.name COLLATE "C"`

const sweepStates = `SELECT part, done_at, removed FROM oncebox.sweep`

// ConsumerStates reads at most $1 entries of each index. Like the sweeper, it uses the process of a
// consumer that is furthest behind.
//
// Invariant: WatchSettings prevents table scans. The planner does not know that a consumer may have no
// rows, so it would expect a scan to find $1 of them quickly.
const ConsumerStates = `
SELECT consumer.name, consumer.shadow, extract(epoch FROM consumer.retention)::float8,
       nullif(consumer.since, '-infinity'), nullif(greatest(consumer.forgotten, consumer.distrusted), '-infinity'),
       seen.at, coalesce(greatest(extract(epoch FROM seen.behind), 0), 0)::float8, seen.progress,
       coalesce(owned.processing, 0), coalesce(owned.stuck, 0), coalesce(indeterminate.records, 0),
       (SELECT count(*) FROM (SELECT FROM oncebox.dead_letter AS letter WHERE letter.consumer = consumer.id LIMIT $1::bigint) AS counted),
       (SELECT letter.last_at FROM oncebox.dead_letter AS letter WHERE letter.consumer = consumer.id ORDER BY letter.last_at DESC LIMIT 1),
       (SELECT count(*) FROM (SELECT FROM oncebox.saga_timer AS timer WHERE timer.consumer = consumer.id LIMIT $1::bigint) AS counted),
       parked.sagas, parked.since, due.sagas, due.since
FROM oncebox.consumer
LEFT JOIN (
  SELECT report.consumer, latest.at, max(report.at - report.stamp) AS behind, min(report.progress) AS progress
  FROM oncebox.report
  JOIN (SELECT consumer, max(at) AS at FROM oncebox.report GROUP BY consumer) AS latest ON latest.consumer = report.consumer
  WHERE report.at > latest.at - interval '10 minutes'
  GROUP BY report.consumer, latest.at
) AS seen ON seen.consumer = consumer.id
LEFT JOIN (
  SELECT counted.consumer, count(*) FILTER (WHERE NOT counted.ended) AS processing,
         count(*) FILTER (WHERE counted.locked_until <= (SELECT oncebox.clock() - interval '1 minute') OR counted.ended AND counted.attempts > 10) AS stuck
  FROM (
    SELECT consumer, ended, locked_until, attempts
    FROM oncebox.idempotency_store
    WHERE status = 'PROCESSING' AND NOT released
    ORDER BY locked_until
    LIMIT $1::bigint
  ) AS counted
  GROUP BY counted.consumer
) AS owned ON owned.consumer = consumer.id
LEFT JOIN (
  SELECT counted.consumer, count(*) AS records
  FROM (SELECT consumer FROM oncebox.idempotency_store WHERE failure_class = 'indeterminate' ORDER BY completed_at LIMIT $1::bigint) AS counted
  GROUP BY counted.consumer
) AS indeterminate ON indeterminate.consumer = consumer.id
CROSS JOIN LATERAL (
  SELECT count(*) AS sagas, min(counted.parked_at) AS since
  FROM (
    SELECT saga.parked_at
    FROM oncebox.saga
    WHERE saga.consumer = consumer.id AND saga.parked_at IS NOT NULL
    ORDER BY saga.parked_at
    LIMIT $1::bigint
  ) AS counted
) AS parked
CROSS JOIN LATERAL (
  SELECT count(*) AS sagas, min(counted.due_at) AS since
  FROM (
    SELECT timer.due_at
    FROM oncebox.saga_timer AS timer
    WHERE timer.consumer = consumer.id AND timer.due_at <= (SELECT oncebox.clock())
    ORDER BY timer.due_at
    LIMIT $1::bigint
  ) AS counted
) AS due
ORDER BY consumer.name COLLATE "C", consumer.shadow`

// WatchSettings keeps the planner from scanning tables, until the transaction ends.
const WatchSettings = db.PageSettings

// Overview returns the state of the whole store, in one round trip on pgx; see [store.Watched].
// OldestTransaction covers only the store's own role, unless that role is a member of pg_read_all_stats.
func (s *Store) Overview(ctx context.Context) (view store.Overview, err error) {
	sweeps := make(map[store.SweepPart]store.SweepState)
	err = s.db.Pipeline(ctx,
		db.Call{SQL: s.sql.watch.server, Args: nil, Each: func(scan func(...any) error) error {
			var oldest float64
			err := scan(&view.Now, &oldest, &view.Connections, &view.MaxConnections)
			view.OldestTransaction = db.Duration(oldest)
			return err
		}},
		db.Call{SQL: s.sql.watch.tables, Args: nil, Each: func(scan func(...any) error) error {
			var one store.TableState
			err := scan(&one.Name, &one.Rows, &one.DeadRows, &one.Bytes, &one.Inserted)
			view.Tables = append(view.Tables, one)
			return err
		}},
		db.Call{SQL: s.sql.watch.sweeps, Args: nil, Each: func(scan func(...any) error) error {
			var one store.SweepState
			var done *time.Time
			err := scan((*string)(&one.Part), &done, &one.Removed)
			one.DoneAt = db.OrZero(done)
			sweeps[one.Part] = one
			return err
		}},
		db.Call{SQL: WatchSettings, Each: db.SkipRow},
		db.Call{SQL: s.sql.watch.consumers, Args: []any{store.MaxCount}, Each: func(scan func(...any) error) error {
			one, err := scanConsumerState(scan)
			view.Consumers = append(view.Consumers, one)
			return err
		}},
		db.Call{SQL: oldestOfLogin, Each: func(scan func(...any) error) error {
			var oldest float64
			err := scan(&oldest)
			view.OldestTransaction = max(view.OldestTransaction, db.Duration(oldest))
			return err
		}},
	)
	for _, part := range store.SweepParts() {
		if found, known := sweeps[part]; known {
			view.Sweeps = append(view.Sweeps, found)
		}
	}
	return view, db.Unanswered("look at store", err)
}

func scanConsumerState(scan func(...any) error) (one store.ConsumerState, err error) {
	var retention, behind float64
	var since, forgotten, seen, progress, letter, parked, due *time.Time
	err = scan(&one.Name, &one.Shadow, &retention, &since, &forgotten, &seen, &behind, &progress,
		&one.Processing, &one.Stuck, &one.Unresolved, &one.Letters, &letter, &one.Sagas, &one.Parked, &parked, &one.Due, &due)
	one.Retention, one.Behind = db.Duration(retention), db.Duration(behind)
	one.Since, one.Forgotten, one.SeenAt = db.OrZero(since), db.OrZero(forgotten), db.OrZero(seen)
	one.Progress, one.LetterAt, one.ParkedAt = db.OrZero(progress), db.OrZero(letter), db.OrZero(parked)
	one.DueAt = db.OrZero(due)
	return one, err
}
