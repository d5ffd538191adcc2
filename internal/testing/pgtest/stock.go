package pgtest

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// Stock lends databases to the subtests of one test, and resets each when its subtest ends. That takes a tenth of the
// time of creating one, which matters for hundreds of subtests.
//
// A reset restores rows, sequences and replaced functions. A subtest that alters tables needs [Migrated].
type Stock struct {
	t       testing.TB
	prepare func(t testing.TB, db *DB)

	mu   sync.Mutex // guards idle
	idle []*lent
}

// NewStock returns a stock for the subtests of t. prepare is called for each new database, and may
// make tables.
func NewStock(t testing.TB, prepare func(t testing.TB, db *DB)) *Stock {
	return &Stock{t: t, prepare: prepare}
}

// Take gives the subtest a database with the tables of oncebox, as [Migrated] does.
func (s *Stock) Take(t testing.TB) *DB {
	t.Helper()
	one := s.take()
	if one == nil {
		owner := &lender{TB: s.t}
		defer owner.lendTo(t)()
		db := Migrated(owner)
		s.prepare(owner, db)
		conn, err := pgx.Connect(s.t.Context(), db.DSN)
		require.NoError(t, err)
		s.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(s.t.Context())) })
		one = &lent{DB: db, conn: conn}
		one.remember(t)
	}
	t.Cleanup(func() {
		if t.Failed() || one.inUse() {
			return // the subtest may still be writing to it
		}
		one.restore(t)
		one.trim()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.idle = append(s.idle, one)
	})
	return one.DB
}

func (s *Stock) take() *lent {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle) == 0 {
		return nil
	}
	last := s.idle[len(s.idle)-1]
	s.idle = s.idle[:len(s.idle)-1]
	return last
}

// lender is the test that owns a database. While that is made, a failure ends the subtest that waits for it. Ending the
// owner from there would drop the databases of all running subtests.
type lender struct {
	testing.TB
	borrower testing.TB
}

func (l *lender) lendTo(t testing.TB) (end func()) {
	l.borrower = t
	return func() { l.borrower = nil }
}

func (l *lender) Errorf(format string, args ...any) { cmp.Or(l.borrower, l.TB).Errorf(format, args...) }
func (l *lender) FailNow()                          { cmp.Or(l.borrower, l.TB).FailNow() }

// lent is a database with a snapshot of its initial state.
type lent struct {
	*DB
	conn      *pgx.Conn         // no test gets it
	rows      map[string][]byte // by table, as COPY writes them; only tables that have some
	functions []string          // their definitions
	numbers   map[string]*int64 // the last of each sequence; nil before the first
}

// Names are qualified, since the search path is empty.
const (
	filledTables = `SELECT oid::regclass::text FROM pg_class
WHERE relnamespace = to_regnamespace(quote_ident($1)) AND relkind = 'r' AND pg_relation_size(oid) > 0`
	functionDefinitions = `SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = to_regnamespace(quote_ident($1))`
	lastNumbers         = `SELECT format('%I.%I', schemaname, sequencename), last_value FROM pg_sequences WHERE schemaname = $1`
)

func (l *lent) remember(t testing.TB) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	l.rows = make(map[string][]byte)
	for _, table := range l.texts(ctx, t, filledTables) {
		var rows bytes.Buffer
		_, err := l.conn.PgConn().CopyTo(ctx, &rows, `COPY `+table+` TO STDOUT`)
		require.NoError(t, err)
		l.rows[table] = rows.Bytes()
	}
	l.functions = l.texts(ctx, t, functionDefinitions)
	l.numbers = l.lastNumbers(ctx, t)
}

func (l *lent) restore(t testing.TB) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	run := func(sql string, arguments ...any) {
		t.Helper()
		_, err := l.conn.Exec(ctx, sql, arguments...)
		require.NoError(t, err)
	}
	run(`BEGIN`)
	for _, table := range l.texts(ctx, t, filledTables) {
		run(`TRUNCATE ` + table + ` CASCADE`)
	}
	for table, rows := range l.rows {
		_, err := l.conn.PgConn().CopyFrom(ctx, bytes.NewReader(rows), `COPY `+table+` FROM STDIN`)
		require.NoError(t, err)
	}
	current := l.texts(ctx, t, functionDefinitions)
	for _, definition := range l.functions {
		if !slices.Contains(current, definition) {
			run(definition)
		}
	}
	for sequence, last := range l.lastNumbers(ctx, t) {
		switch was := l.numbers[sequence]; {
		case last == nil || was != nil && *was == *last:
		case was == nil:
			run(`ALTER SEQUENCE ` + sequence + ` RESTART`)
		default:
			run(`SELECT setval($1::text::regclass, $2)`, sequence, *was)
		}
	}
	run(`COMMIT`)
}

// texts runs a query about the schema.
func (l *lent) texts(ctx context.Context, t testing.TB, query string) []string {
	t.Helper()
	rows, err := l.conn.Query(ctx, query, l.Schema)
	require.NoError(t, err)
	found, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return found
}

func (l *lent) lastNumbers(ctx context.Context, t testing.TB) map[string]*int64 {
	t.Helper()
	rows, err := l.conn.Query(ctx, lastNumbers, l.Schema)
	require.NoError(t, err)
	found := make(map[string]*int64)
	var name string
	var last *int64
	_, err = pgx.ForEachRow(rows, []any{&name, &last}, func() error {
		found[name] = last
		return nil
	})
	require.NoError(t, err)
	return found
}
