package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// lateTx is a transaction whose BEGIN goes along with its first statement.
type lateTx struct {
	pgx.Tx // nil until then
	conn   *pgx.Conn
	asked  store.Claim // its limit
	found  db.Defaults // the session's
	failed error       // why it can't begin any more
}

// openLate opens a unit with the given idle timeout, without a round trip.
func (s *Store) openLate(ctx context.Context, messages dedup.ClaimID, idle time.Duration) (*unit, error) {
	conn, err := s.from.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	u := &unit{conn: conn, end: s.end, store: s, patience: idle}
	late := &lateTx{conn: conn.Conn(), asked: store.Claim{IdleTimeout: idle}}
	u.begin(late, messages)
	late.found, err = s.from.DefaultsOf(ctx, late.conn)
	return u, err
}

const limitIdle = `SELECT set_config('idle_in_transaction_session_timeout', $1, true) WHERE ` + db.Durable

// queue adds BEGIN and its settings to batch, unless the transaction has begun.
func (t *lateTx) queue(batch *pgx.Batch) {
	if t.Tx != nil {
		return
	}
	batch.BeginTx(t.found.Begin(t.asked))
	if t.asked.IdleTimeout > 0 && !t.found.Suits(t.asked) {
		batch.Queue(limitIdle, db.Limit(t.asked.IdleTimeout))
	}
}

// send sends a batch that queue has begun.
//
// Invariant: when its first statement fails before it is sent, no other may follow: it would be
// outside of a transaction.
func (t *lateTx) send(ctx context.Context, batch *pgx.Batch) error {
	results := t.conn.SendBatch(ctx, batch)
	t.Tx = results.Tx()
	err := results.Close()
	if t.conn.PgConn().TxStatus() == 'I' {
		t.failed = err
	}
	return err
}

// begin sends BEGIN on its own, for operations that can't be batched with it.
func (t *lateTx) begin(ctx context.Context) error {
	if t.Tx != nil || t.failed != nil {
		return t.failed
	}
	var batch pgx.Batch
	t.queue(&batch)
	return t.send(ctx, &batch)
}

func (t *lateTx) Exec(ctx context.Context, sql string, args ...any) (tag pgconn.CommandTag, err error) {
	if t.Tx == nil && fitsBatch(args) {
		var batch pgx.Batch
		t.queue(&batch)
		batch.Queue(sql, args...).Exec(func(answer pgconn.CommandTag) error { tag = answer; return nil })
		return tag, t.send(ctx, &batch)
	}
	if err := t.begin(ctx); err != nil {
		return tag, err
	}
	return t.Tx.Exec(ctx, sql, args...)
}

// fitsBatch reports whether a statement with these arguments can be part of a batch. Without arguments
// it may be several statements, and a batch has one mode for all.
func fitsBatch(args []any) bool {
	if len(args) == 0 {
		return false
	}
	switch args[0].(type) {
	case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
		return false
	}
	return true
}

func (t *lateTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	if err := t.begin(ctx); err != nil {
		return failedRows{err}, err
	}
	return t.Tx.Query(ctx, sql, args...)
}

func (t *lateTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	if err := t.begin(ctx); err != nil {
		return failedRows{err}
	}
	return t.Tx.QueryRow(ctx, sql, args...)
}

func (t *lateTx) Begin(ctx context.Context) (pgx.Tx, error) {
	if err := t.begin(ctx); err != nil {
		return nil, err
	}
	return t.Tx.Begin(ctx)
}

func (t *lateTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error) {
	if err := t.begin(ctx); err != nil {
		return 0, err
	}
	return t.Tx.CopyFrom(ctx, table, columns, from)
}

func (t *lateTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	if err := t.begin(ctx); err != nil {
		return pgx.FailedBatchResults(batch, err)
	}
	return t.Tx.SendBatch(ctx, batch)
}

func (t *lateTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	if err := t.begin(ctx); err != nil {
		return nil, err
	}
	return t.Tx.Prepare(ctx, name, sql)
}

// Rollback undoes what was begun.
func (t *lateTx) Rollback(ctx context.Context) error {
	if t.Tx == nil {
		return nil
	}
	return t.Tx.Rollback(ctx)
}

// LargeObjects works on the transaction directly; it panics when that can't begin, since it has no
// other way to say so.
func (t *lateTx) LargeObjects() pgx.LargeObjects {
	if err := t.begin(context.Background()); err != nil {
		panic(err)
	}
	return t.Tx.LargeObjects()
}

// Conn is the connection, whether or not the transaction has begun.
func (t *lateTx) Conn() *pgx.Conn { return t.conn }

// begun reports whether BEGIN was sent.
func begun(tx pgx.Tx) bool {
	late, is := tx.(*lateTx)
	return !is || late.Tx != nil
}
