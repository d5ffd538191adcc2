package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

// usualGrants gives a role what most services have on their tables, which is no TRUNCATE.
func usualGrants(t *testing.T, db *pgtest.DB, role string) {
	t.Helper()
	of := ` SCHEMA ` + pgx.Identifier{db.Schema}.Sanitize() + ` TO ` + pgx.Identifier{role}.Sanitize()
	_, err := db.Pool.Exec(t.Context(), `REVOKE ALL ON ALL TABLES IN SCHEMA `+pgx.Identifier{db.Schema}.Sanitize()+` FROM `+pgx.Identifier{role}.Sanitize()+
		`; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN`+of+`; GRANT USAGE, SELECT ON ALL SEQUENCES IN`+of)
	require.NoError(t, err)
}

func TestEmptying_NeedsNoTruncate(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	all := newTroupe(t, db)
	all.admit(t, db)
	usualGrants(t, db, all.roles[store.UseRelay])
	usualGrants(t, db, all.roles[store.UseSweeper])
	st := all.cast(t, db)
	require.NoError(t, st.relay.Check(t.Context(), store.UseRelay))
	require.NoError(t, st.sweeper.Check(t.Context(), store.UseSweeper))
	seldom(t, db, st)

	const age = 32 * 24 * time.Hour
	now := time.Now()
	require.NoError(t, begin(t, st.Store, claimOf(t, dedup.Key{ID: "timed", At: now})).Commit(t.Context()))
	require.NoError(t, db.Clock()(t.Context(), age))
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: billing, Stamp: now.Add(age), Clock: now}))
	done, err := st.sweeper.Sweep(t.Context(), sweepOrder(store.SweepDays))
	require.NoError(t, err)
	require.EqualValues(t, 1, done.Removed)
	require.Empty(t, column[int32](t, db, `SELECT day FROM `+table(db, "claims")+` WHERE day IS NOT NULL`))
}

func TestEmptying_IsForWhoMayDeleteAndForNoOtherTable(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	all := newTroupe(t, db)
	all.admit(t, db)
	usualGrants(t, db, all.roles[store.UseRelay])
	empty := func(use store.Use, name string) error {
		tx, err := db.Pool.Begin(t.Context())
		require.NoError(t, err)
		defer func() { require.NoError(t, tx.Rollback(context.WithoutCancel(t.Context()))) }()
		_, err = tx.Exec(t.Context(), `SET LOCAL ROLE `+pgx.Identifier{all.roles[use]}.Sanitize()+`; CREATE TEMPORARY TABLE outbox_slot_63 ()`)
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), `SELECT `+table(db, "empty_table")+`($1::text::regclass)`, name)
		return err
	}
	slot := table(db, "outbox_slot_63")
	require.NoError(t, empty(store.UseRelay, slot))
	require.ErrorContains(t, empty(store.UseReader, slot), "permission denied for table")
	for _, name := range []string{table(db, "inbox"), table(db, "outbox"), "pg_temp.outbox_slot_63"} {
		require.ErrorContains(t, empty(store.UseRelay, name), "never emptied", name)
	}
	_, err := db.Pool.Exec(t.Context(), `CREATE FUNCTION `+table(db, "hear")+`() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER hear BEFORE TRUNCATE ON `+slot+` EXECUTE FUNCTION `+table(db, "hear")+`()`)
	require.NoError(t, err)
	require.ErrorContains(t, empty(store.UseRelay, slot), "may have a trigger")
}
