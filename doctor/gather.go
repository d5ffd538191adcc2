package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/pgshared/beside"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

// Store is the part of a store that [Gather] reads. It also asks for [store.Checking], [store.DeferralReader] and
// the method Restored of the Postgres stores: behind a wrapper that hides them, missing grants, deferred messages and
// a restored outbox are not found, and [Diagnose] says so.
type Store interface {
	store.Watched
	// State is as in [store.Operator].
	State(ctx context.Context) (store.OutboxState, error)
}

// Gather collects the facts for [Diagnose]. It only reads. The tables of st must be in pool's database, in the schema
// that options names. If they are missing or too old, st is not queried.
func Gather(ctx context.Context, pool *pgxpool.Pool, st Store, options migrations.Options) (Facts, error) {
	var facts Facts
	config := pool.Config()
	facts.address = addressOf(config.ConnConfig)
	facts.address.ForgetsStatements = forgetsStatements(ctx, config)
	err := pool.AcquireFunc(ctx, func(pooled *pgxpool.Conn) error { return facts.fromServer(ctx, pooled.Conn(), options) })
	if err == nil && facts.Readable {
		err = facts.fromStore(ctx, st)
	}
	if err != nil {
		return Facts{}, fmt.Errorf("gather facts: %w", err)
	}
	return facts, nil
}

// GatherStore is [Gather] for a store that is not on Postgres. It leaves out the facts about a server.
func GatherStore(ctx context.Context, st Store) (Facts, error) {
	facts := Facts{Readable: true, noServer: true}
	if err := facts.fromStore(ctx, st); err != nil {
		return Facts{}, fmt.Errorf("gather facts: %w", err)
	}
	return facts, nil
}

// addressOf counts each server once, even if it is tried both with and without TLS.
func addressOf(config *pgx.ConnConfig) addressFacts {
	address := beside.AddressOf(config)
	return addressFacts{Servers: len(address.Servers), ConnectTimeout: address.ConnectTimeout}
}

func (f *Facts) fromStore(ctx context.Context, st Store) (err error) {
	found := roles.Of(st)
	if f.lately, err = triage.ReportsOf(ctx, found, "", store.ReportsDistinct); err != nil {
		return err
	}
	if f.Reports, err = triage.ReportsOf(ctx, found, "", store.ReportsCurrent); err != nil {
		return err
	}
	if f.Overview, err = st.Overview(ctx); err != nil {
		return err
	}
	f.Now = f.Overview.Now
	if f.outbox, err = st.State(ctx); err != nil {
		return err
	}
	if _, err = triage.CountCalls(ctx, found, &f.outbox); err != nil {
		return err
	}
	if found.Restorable != nil {
		if f.restored, err = found.Restorable.Restored(ctx); err != nil {
			return err
		}
	} else if !f.noServer {
		f.leftOut = append(f.leftOut, leftOut{"outbox-restored", "the method Restored"})
	}
	if f.streamWaits, err = triage.StreamWaitsOf(ctx, found); err != nil {
		return err
	}
	if f.lateEffects, err = triage.LateEffectsOf(ctx, found, f.Overview); err != nil {
		return err
	}
	stood := triage.Facts{Whole: f.Overview, Reports: f.Reports}
	if err = stood.FindStandings(ctx, found); err != nil { // it also corrects each Behind
		return err
	}
	f.standings = stood.Standings
	if f.pauses, err = triage.PausesOf(ctx, found, f.Overview); err != nil {
		return err
	}
	f.releases = triage.Releases(found)
	mayDefer := found.Deferring != nil || found.Inbox == nil // without Inbox it is a wrapper, which may hide the role
	if reader := found.DeferralReader; reader != nil {
		if f.deferrals, err = reader.Deferrals(ctx); err != nil {
			return err
		}
	} else if mayDefer || !f.noServer {
		f.leftOut = append(f.leftOut, leftOut{"deferred-unretried", "store.DeferralReader"})
	}
	if checking := found.Checking; checking != nil {
		f.ungranted, err = checking.Ungranted(ctx)
	} else {
		f.leftOut = append(f.leftOut, leftOut{"grants-missing", "store.Checking"})
	}
	return err
}

// untimedClaims is an estimate, and -1 when the server has none yet.
const untimedClaims = `SELECT reltuples::bigint FROM pg_class WHERE oid = to_regclass($1)`

func (f *Facts) fromServer(ctx context.Context, conn *pgx.Conn, options migrations.Options) (err error) {
	if f.Schema, err = migrations.Status(ctx, conn, options); err != nil {
		return err
	}
	q := &questions{conn: conn}
	table := func(name string) string { return pgx.Identifier{f.Schema.Schema, name}.Sanitize() }
	f.Readable = f.Schema.Usable()
	for _, estimate := range ask(ctx, q, pgx.RowTo[int64], untimedClaims, table("inbox")) {
		f.untimed = estimate
	}
	for _, now := range ask(ctx, q, pgx.RowTo[time.Time], `SELECT clock_timestamp()`) {
		f.Now = now
	}
	if f.Readable {
		f.kept = keptIn(ctx, q, f.Schema.Schema)
	}
	if q.err == nil {
		f.server, q.err = examine(ctx, conn, f.Schema.Schema)
	}
	return q.err
}

// questions runs queries in sequence, and skips the rest after the first error.
type questions struct {
	conn *pgx.Conn
	err  error
}

func ask[T any](ctx context.Context, q *questions, scan pgx.RowToFunc[T], sql string, args ...any) (answers []T) {
	if q.err != nil {
		return nil
	}
	rows, err := q.conn.Query(ctx, sql, args...)
	if err == nil {
		answers, err = pgx.CollectRows(rows, scan)
	}
	q.err = err
	return answers
}
