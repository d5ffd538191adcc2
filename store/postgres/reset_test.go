package postgres_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

// copied makes the outbox like one that was copied into this cluster: another transaction has put each row
// there than the one whose number it has. Numbers are those of the old cluster, first is what was published.
func copied(t *testing.T, db *pgtest.DB, first int64) {
	t.Helper()
	for _, one := range []string{
		`UPDATE %s.outbox SET xid = ($1::bigint + CASE convert_from(payload, 'UTF8') WHEN 'published' THEN 0 ELSE 2 END)::text::xid8`,
		`UPDATE %s.outbox_cursor SET prev = format('%%s:%%1$s:', $1::bigint + 1)::pg_snapshot, cur = NULL`,
		`UPDATE %s.outbox_tick SET xid = ($1::bigint - 1)::text::xid8 WHERE xid <> '0'`,
		`UPDATE %s.outbox_origin SET system_identifier = $1`,
	} {
		_, err := db.Pool.Exec(t.Context(), fmt.Sprintf(one, pgx.Identifier{db.Schema}.Sanitize()), first)
		require.NoError(t, err)
	}
}

// pg_upgrade copies tables as they are, into a cluster with another name.
func TestRelay_GoesOnAfterPGUpgrade(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	append1(t, db, st, "published")
	require.Equal(t, []string{"published"}, r.read())
	_, err := st.Tidy(t.Context()) // as a relay does every second
	require.NoError(t, err)
	append1(t, db, st, "waited")
	_, err = db.Pool.Exec(t.Context(), `UPDATE `+table(db, "outbox_origin")+` SET system_identifier = 1`)
	require.NoError(t, err)
	restored, err := st.Restored(t.Context())
	require.NoError(t, err)
	require.False(t, restored)
	append1(t, db, st, "after")
	require.Equal(t, []string{"waited", "after"}, newRelay(t, st).read())
}

// Debezium and others publish all tables. Postgres then refuses to change rows that have no key.
func TestReset_WorksWhereAllTablesArePublished(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	append1(t, db, st, "published")
	require.Equal(t, []string{"published"}, r.read())
	append1(t, db, st, "waited")
	require.NoError(t, st.Leave(t.Context(), r.cursor.Relay))
	_, err := db.Pool.Exec(t.Context(), `CREATE PUBLICATION everything FOR ALL TABLES`)
	require.NoError(t, err)
	require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ada", Why: "restored"}))
	require.Equal(t, []string{"waited"}, newRelay(t, st).read())
}

// A dump that begins while cursors are tidied up has none.
func TestReset_KeepsWhatWaitsWhereNoCursorWasRestored(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	append1(t, db, st, "waited")
	_, err := db.Pool.Exec(t.Context(), `TRUNCATE `+table(db, "outbox_cursor"))
	require.NoError(t, err)
	require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ada", Why: "restored"}))
	require.Equal(t, []string{"waited"}, newRelay(t, st).read())
}

// Services start after a restore and write, and relays ask for a reset.
func TestReset_KeepsWhatWasWrittenSinceTheRestore(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]int64{
		"the old cluster had larger numbers":  900_000_000,
		"the old cluster had smaller numbers": 10,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			r := newRelay(t, st)
			append1(t, db, st, "published")
			require.Equal(t, []string{"published"}, r.read())
			append1(t, db, st, "waited")
			require.NoError(t, st.Leave(t.Context(), r.cursor.Relay))
			copied(t, db, first)

			append1(t, db, st, "since")
			require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
				if _, err := tx.Exec(t.Context(), `SELECT pg_current_xact_id()`); err != nil {
					return err
				}
				return pgx.BeginFunc(t.Context(), tx, func(savepoint pgx.Tx) error {
					return st.Tx(savepoint).Append(t.Context(), note("since, in a savepoint"))
				})
			}))
			_, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute})
			require.ErrorIs(t, err, store.ErrRestored)
			require.NoError(t, st.Leave(t.Context(), store.RelayID{1}))
			require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ada", Why: "the relay says so"}))
			require.Equal(t, []string{"waited", "since", "since, in a savepoint"}, newRelay(t, st).read())
		})
	}
}

// Services write to the new database already while logical replication still brings cursors, whose numbers may
// be any.
func TestReset_KeepsWhatWasWrittenWhileCursorsWereCopied(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	append1(t, db, st, "published")
	require.Equal(t, []string{"published"}, r.read())
	_, err := st.Tidy(t.Context()) // it ticks
	require.NoError(t, err)
	require.NoError(t, st.Leave(t.Context(), r.cursor.Relay))
	copied(t, db, 10)
	append1(t, db, st, "here")
	for range 3 {
		_, err := db.Pool.Exec(t.Context(), `SELECT pg_current_xact_id()`)
		require.NoError(t, err)
	}
	_, err = db.Pool.Exec(t.Context(), `
		UPDATE `+table(db, "outbox_cursor")+` SET prev = format('%1$s:%1$s:', here.number + 1)::pg_snapshot
		FROM (SELECT max(xid::text::bigint) AS number FROM `+table(db, "outbox")+`) AS here`)
	require.NoError(t, err)
	require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ada", Why: "moved"}))
	require.Equal(t, []string{"here"}, newRelay(t, st).read())
}

// Logical replication fills the database that services move to, as for a new major version. It copies no
// sequences.
func TestReset_PublishesWhatWaitedInADatabaseThatWasReplicated(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	want := make([]string, 20)
	for i := range want {
		want[i] = fmt.Sprint("waited ", i)
		append1(t, db, st, want[i])
	}
	order := store.Order{Who: "ada", Why: "moved"}
	require.NoError(t, st.ResetOutbox(t.Context(), order)) // which is written down, with a number
	require.NoError(t, begin(t, st, claimOf(t, dedup.Key{ID: "1"})).Commit(t.Context()))
	copied(t, db, 900_000_000)
	rows, err := db.Pool.Query(t.Context(), `SELECT format('%I.%I', schemaname, sequencename) FROM pg_sequences WHERE schemaname = $1`, db.Schema)
	require.NoError(t, err)
	sequences, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	for _, one := range sequences {
		if !strings.Contains(one, "outbox_id") {
			_, err = db.Pool.Exec(t.Context(), `SELECT setval($1::text::regclass, 1, false)`, one)
		} else {
			_, err = db.Pool.Exec(t.Context(), `SELECT setval($1::text::regclass, 1)`, one) // as the migration leaves it
		}
		require.NoError(t, err)
	}

	require.NoError(t, st.ResetOutbox(t.Context(), order))
	r := newRelay(t, st)
	require.Equal(t, want, r.read())
	append1(t, db, st, "after")
	require.Equal(t, []string{"after"}, r.read())
	other := claimOf(t, dedup.Key{ID: "2"})
	other.Consumer.Name = "shipping"
	require.NoError(t, begin(t, open(t, db), other).Commit(t.Context()), "a new consumer")
}

// After a failover the new server may not have given yet what a relay knows of the old one.
func TestCursor_AheadOfTheServerIsNotSaved(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	ahead := newRelay(t, st).cursor
	ahead.Prev = "900000000:900000000:"
	require.ErrorIs(t, st.Save(t.Context(), ahead), store.ErrLeaseLost)
	append1(t, db, st, "after")
	require.Equal(t, []string{"after"}, newRelay(t, st).read())
}
