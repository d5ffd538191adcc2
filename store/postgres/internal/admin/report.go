package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// saveReport replaces a process's last report on a consumer.
//
// Messages without timestamps don't show a consumer's progress. It then advances only while reports
// arrive, at twice the speed of the clock, so catching up after an outage takes as long as the outage
// did. least ignores the NULL of a new consumer.
//
// A pooler is detected by the process ID that it gives its clients, which is not the backend's.
const saveReport = `
INSERT INTO oncebox.report AS report (at, progress, stamp, clock, slowest, consumer, process, settings, link)
SELECT now.at,
       coalesce($3::timestamptz, least(now.at, latest.progress + 2 * least(now.at - latest.at, interval '2 minutes'))),
       $3::timestamptz, $4::timestamptz, make_interval(secs => $5), $1::smallint, $2::uuid, $6::jsonb,
       $7::jsonb || jsonb_build_object('pooled', $8::bigint <> 0 AND $8::bigint <> pg_backend_pid())
FROM (SELECT oncebox.clock() AS at OFFSET 0) AS now
LEFT JOIN (
  SELECT at, progress
  FROM oncebox.report
  WHERE consumer = $1::smallint
  ORDER BY at DESC
  LIMIT 1
) AS latest ON true
ON CONFLICT ON CONSTRAINT report_once
DO UPDATE SET at = excluded.at, progress = excluded.progress, stamp = excluded.stamp, clock = excluded.clock,
              slowest = excluded.slowest, settings = excluded.settings, link = excluded.link`

// ReportConsumer stores a process's report on a consumer; see [store.Watched].
func (s *Store) ReportConsumer(ctx context.Context, report store.Report) error {
	if report.Process == ([16]byte{}) {
		return errors.New("report consumer: Process: missing")
	}
	consumer, err := s.db.Register(ctx, report.Consumer)
	if err != nil {
		return err
	}
	settings, err := json.Marshal(report.Settings)
	if err != nil {
		return fmt.Errorf("report consumer: %w", err)
	}
	var stamp any
	if !report.Stamp.IsZero() {
		stamp = report.Stamp
	}
	err = s.db.Linked(ctx, func(on db.Session, link store.Link, process uint32) error {
		link.Units, link.Unused = consumer.Use.Counts()
		linked, err := json.Marshal(link)
		if err != nil {
			return err
		}
		_, err = on.Exec(ctx, s.sql.watch.report, []any{
			consumer.ID, db.UUIDOf(report.Process), stamp, report.Clock, db.Seconds(report.Slowest),
			string(settings), string(linked), int64(process),
		})
		return err
	})
	return db.Unavailable("report consumer", err)
}

// listReports leaves out those of processes that have been silent for a day, except for the last one of each consumer.
const listReports = `
SELECT report.process, consumer.name, consumer.shadow, extract(epoch FROM consumer.retention)::float8,
       report.stamp, report.clock, extract(epoch FROM report.slowest)::float8, report.settings::text, report.link::text,
       report.at, extract(epoch FROM report.clock - report.at)::float8
FROM oncebox.report
JOIN oncebox.consumer ON consumer.id = report.consumer
WHERE report.at > oncebox.clock() - interval '1 day'
   OR NOT EXISTS (
     SELECT FROM oncebox.report AS later
     WHERE later.consumer = report.consumer AND (later.at, later.process) > (report.at, report.process)
   )
ORDER BY report.at DESC, report.process
LIMIT $1`

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list reports: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	var listed []store.Reported
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.watch.reports, []any{limit}, func(scan func(...any) error) error {
			one, err := scanReported(scan)
			listed = append(listed, one)
			return err
		})
	})
	return listed, db.Unanswered("list reports", err)
}

func scanReported(scan func(...any) error) (one store.Reported, err error) {
	var process pgtype.UUID
	var retention, slowest, skew float64
	var stamp *time.Time
	var settings, link string
	err = scan(&process, &one.Consumer.Name, &one.Consumer.Shadow, &retention,
		&stamp, &one.Clock, &slowest, &settings, &link, &one.At, &skew)
	if err != nil {
		return one, err
	}
	one.Process, one.Stamp = process.Bytes, db.OrZero(stamp)
	one.Consumer.Retention, one.Slowest, one.Skew = db.Duration(retention), db.Duration(slowest), db.Duration(skew)
	return one, errors.Join(json.Unmarshal([]byte(settings), &one.Settings), json.Unmarshal([]byte(link), &one.Link))
}

// Probe reads a little of the store's tables, to find out whether a session can.
func Probe(ctx context.Context, s *Store, on db.Session) error {
	return on.Rows(ctx, s.sql.watch.reports, []any{1}, db.SkipRow)
}
