package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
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
		link.Outside = consumer.Use.Outside.Load()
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

// selectReports is followed by a set of reports.
const selectReports = `
SELECT report.process, consumer.name, consumer.shadow, extract(epoch FROM consumer.retention)::float8,
       report.stamp, report.clock, extract(epoch FROM report.slowest)::float8, report.settings::text, report.link::text,
       report.at, extract(epoch FROM report.clock - report.at)::float8
FROM `

// listReports leaves out those of processes that have been silent for a day, except for the last one of each consumer.
const listReports = selectReports + `oncebox.report
JOIN oncebox.consumer ON consumer.id = report.consumer
WHERE report.at > oncebox.clock() - interval '1 day'
   OR NOT EXISTS (
     SELECT FROM oncebox.report AS later
     WHERE later.consumer = report.consumer AND (later.at, later.process) > (report.at, report.process)
   )
ORDER BY report.at DESC, report.process
LIMIT $1`

// findReports is listReports without a limit. $rank numbers the reports that are alike, and $chosen is about that number.
const findReports = selectReports + `(
  SELECT ranked.consumer, ranked.process, row_number() OVER ($rank) AS rank, max(ranked.at) OVER (PARTITION BY ranked.consumer) AS latest
  FROM oncebox.report AS ranked
  WHERE $1::text = '' OR ranked.consumer IN (SELECT id FROM oncebox.consumer WHERE name = $1::text)
) AS alike
JOIN oncebox.report USING (consumer, process)
JOIN oncebox.consumer ON consumer.id = report.consumer
WHERE (report.at > (SELECT oncebox.clock()) - interval '1 day' OR report.at = alike.latest) AND ($chosen)
ORDER BY report.at DESC, report.process`

func findReportsBySet(in func(string) string) map[store.ReportSet]string {
	of := func(rank, chosen string) string {
		return in(strings.NewReplacer("$rank", rank, "$chosen", chosen).Replace(findReports))
	}
	return map[store.ReportSet]string{
		store.ReportsAll: of(``, `true`),
		store.ReportsCurrent: of(
			`PARTITION BY ranked.consumer ORDER BY (ranked.settings #>> '{job,last,ended}')::timestamptz DESC NULLS LAST, ranked.at DESC`,
			`alike.rank = 1 OR report.at > alike.latest - interval '10 minutes'`),
		store.ReportsDistinct: of(`PARTITION BY ranked.consumer, ranked.settings - 'job' - 'braking' ORDER BY ranked.at DESC`, `alike.rank = 1`),
	}
}

// FindReports returns a set of reports; see [store.ReportFinder].
func (s *Store) FindReports(ctx context.Context, consumer string, which store.ReportSet) ([]store.Reported, error) {
	find, known := s.sql.watch.findReports[which]
	if !known {
		return nil, fmt.Errorf("list reports: unknown set of %d bytes", len(which))
	}
	return s.reports(ctx, find, consumer)
}

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list reports: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	return s.reports(ctx, s.sql.watch.reports, limit)
}

func (s *Store) reports(ctx context.Context, sql string, arg any) ([]store.Reported, error) {
	var listed []store.Reported
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, sql, []any{arg}, func(scan func(...any) error) error {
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

const retireJob = `
WITH retired AS (
  UPDATE oncebox.report
  SET settings = jsonb_set(settings, '{job,retired}', 'true')
  WHERE consumer IN (SELECT id FROM oncebox.consumer WHERE name = $1) AND settings -> 'job' IS NOT NULL
  RETURNING consumer
)
INSERT INTO oncebox.claim_audit (at, consumer, verb, who, why)
SELECT oncebox.clock(), consumer, $2, $3, $4
FROM retired
LIMIT 1`

// RetireJob declares a job out of use; see [store.Retiring].
func (s *Store) RetireJob(ctx context.Context, name, who, why string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("retire job: %w", err)
	}
	var noted int64
	err := s.db.Transaction(ctx, func(on db.Session) (err error) {
		noted, err = on.Exec(ctx, s.sql.watch.retire, []any{name, store.VerbRetire, who, why})
		return err
	})
	if err == nil && noted == 0 {
		return fmt.Errorf("retire job: %w", store.ErrNoJob)
	}
	return db.Unavailable("retire job", err)
}

// Probe reads a little of the store's tables, to find out whether a session can.
func Probe(ctx context.Context, s *Store, on db.Session) error {
	return on.Rows(ctx, s.sql.watch.reports, []any{1}, db.SkipRow)
}
