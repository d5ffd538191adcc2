package postgres_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

var (
	reminder    = store.Message{ID: "1", Topic: "reminders", Key: "a", Delay: time.Hour}
	ourReminder = store.Delayed{Topic: "reminders", ID: "1"}
)

func TestCancel_ReadsOnlyItsMessages(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, delayed := open(t, db), table(db, "outbox_delayed")
	_, err := db.Pool.Exec(t.Context(), `INSERT INTO `+delayed+` (due_at, bucket, message_id, topic, ordering_key, headers, payload)
SELECT 'infinity', 0, n, 'reminders', n, '{}', '' FROM generate_series(1, 5000) AS n; ANALYZE `+delayed)
	require.NoError(t, err)
	for _, mode := range []string{"force_custom_plan", "force_generic_plan"} {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		read := func() (rows int) {
			require.NoError(t, tx.QueryRow(t.Context(), `SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relid = $1::text::regclass`, delayed).Scan(&rows))
			return rows
		}
		_, err = tx.Exec(t.Context(), `SET LOCAL plan_cache_mode = `+mode)
		require.NoError(t, err)
		before := read()
		for _, which := range []store.Delayed{ourReminder, {Topic: "reminders", Key: "2"}, {Topic: "reminders", ID: "3", Key: "3"}} {
			canceled, err := outbox.Cancel(t.Context(), st.Tx(tx), which)
			require.NoError(t, err)
			require.Equal(t, 1, canceled)
		}
		require.Less(t, read()-before, 10, mode)
		require.NoError(t, tx.Rollback(t.Context()))
	}
}

func TestCancel_NeedsOneGrantOnOlderTablesWhichTheMigrationMakes(t *testing.T) {
	t.Parallel()
	db := setup(t)
	all, delayed := newTroupe(t, db), table(db, "outbox_delayed")
	all.admit(t, db)
	_, err := db.Pool.Exec(t.Context(), strings.Join([]string{
		`DROP INDEX ` + table(db, "outbox_delayed_message") + `, ` + table(db, "outbox_delayed_key"),
		`ALTER TABLE ` + delayed + ` DROP unstarted_seconds CASCADE`,
		`REVOKE UPDATE, DELETE ON ` + delayed + ` FROM ` + pgx.Identifier{all.roles[store.UseService]}.Sanitize(),
		`UPDATE ` + table(db, "schema_version") + ` SET version = 10`,
	}, ";"))
	require.NoError(t, err)
	service := all.cast(t, db).Store
	require.ErrorIs(t, service.Check(t.Context(), store.UseService), store.ErrNoRights)
	delayAndCancel := func(st *postgres.Store) (int, error) {
		unit, ctx := take(t, st, "1")
		defer func() { require.NoError(t, unit.Rollback(t.Context())) }()
		require.NoError(t, st.Append(ctx, reminder))
		return st.Cancel(ctx, ourReminder)
	}
	_, err = delayAndCancel(service)
	require.ErrorIs(t, err, store.ErrNoRights)
	canceled, err := delayAndCancel(open(t, db))
	require.NoError(t, err)
	require.Equal(t, 1, canceled)

	conn, err := pgx.Connect(t.Context(), db.DSN)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close(context.WithoutCancel(t.Context()))) })
	require.NoError(t, migrations.Up(t.Context(), conn, migrations.Options{Schema: db.Schema}))
	canceled, err = delayAndCancel(service)
	require.NoError(t, err)
	require.Equal(t, 1, canceled)
	require.NotContains(t, grantsOf(t, db, all.roles[store.UseReader]), granted{"outbox_delayed", "TABLE", "DELETE"})
}

func TestDelay_CommitsInATransactionThatCanNoLongerWriteToTheOutbox(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st, role := open(t, db), tenant(t, db)
	for _, statement := range []string{`SET TRANSACTION READ ONLY`, `SET LOCAL ROLE ` + role} {
		require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
			require.NoError(t, st.Tx(tx).Append(t.Context(), reminder))
			_, err := tx.Exec(t.Context(), statement)
			return err
		}), statement)
	}
	require.Equal(t, map[string]int{"true": 2},
		db.Counts(t, `SELECT (due_at > now() + interval '50 minutes')::text, count(*)::int FROM %s GROUP BY 1`, "outbox_delayed"))
}
