package doctor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// bed is a store to plant faults in.
type bed struct {
	*testing.T
	db *pgtest.DB
	st *postgres.Store
}

func setup(t *testing.T) *bed {
	t.Helper()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return &bed{t, db, st}
}

func (b *bed) exec(sql string, args ...any) {
	b.Helper()
	_, err := b.db.Pool.Exec(b.Context(), sql, args...)
	require.NoError(b, err)
}

// table is the name of one of the store's tables.
func (b *bed) table(name string) string { return pgx.Identifier{b.db.Schema, name}.Sanitize() }

// later moves the store's clock.
func (b *bed) later(by time.Duration) {
	b.Helper()
	b.exec(fmt.Sprintf(`CREATE OR REPLACE FUNCTION %s() RETURNS timestamptz
		LANGUAGE sql VOLATILE AS 'SELECT pg_catalog.clock_timestamp() + make_interval(secs => %f)'`, b.table("clock"), by.Seconds()))
}

// ofTheServer are rules that find the server of the tests, which is made to forget, and what other
// tests do to it.
var ofTheServer = []string{"not-durable", "connections-scarce", "locks-scarce", "replication-slot", "wraparound"}

// facts are gathered in sessions of their own. settle changes how they are opened.
func (b *bed) facts(settle ...func(*pgxpool.Config)) Facts {
	b.Helper()
	config, err := pgxpool.ParseConfig(b.db.DSN)
	require.NoError(b, err)
	for _, one := range settle {
		one(config)
	}
	pool, err := pgxpool.NewWithConfig(b.Context(), config)
	require.NoError(b, err)
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(b, err)
	facts, err := Gather(b.Context(), pool, st, migrations.Options{Schema: b.db.Schema})
	require.NoError(b, err)
	return facts
}

// examine runs the whole doctor.
func (b *bed) examine(settle ...func(*pgxpool.Config)) []Finding {
	b.Helper()
	return Diagnose(b.facts(settle...))
}

// ownFindings are those that the test is about.
func (b *bed) ownFindings(settle ...func(*pgxpool.Config)) []Finding {
	b.Helper()
	return slices.DeleteFunc(b.examine(settle...), func(one Finding) bool { return slices.Contains(ofTheServer, one.Rule) })
}

// finds runs the whole doctor and expects the rule to find the subject, and no other rule anything. What is planted may be
// kept for ever, too.
func (b *bed) finds(rule, subject string) {
	b.Helper()
	var found []string
	for _, one := range b.ownFindings() {
		if one.Rule == rule {
			found = append(found, one.Subject)
		} else if one.Rule != "kept-for-ever" {
			require.Fail(b, "another rule finds something", "%+v", one)
		}
	}
	require.Contains(b, found, subject)
}

// report reports a consumer that is set well, but for what change does.
func (b *bed) report(name string, change func(*store.Report)) {
	b.Helper()
	now, err := b.st.Now(b.Context())
	require.NoError(b, err)
	report := store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: name, Retention: 15 * day}, Clock: now, Stamp: now,
		Slowest: time.Second, Settings: store.Settings{
			Path: "transactional", Front: "messages", Broker: "kafka", Retention: 15 * day, Horizon: 14 * day,
			HandlerTimeout: 30 * time.Second, Concurrency: 4,
		},
	}
	if change != nil {
		change(&report)
	}
	require.NoError(b, b.st.ReportConsumer(b.Context(), report))
}
