package postgres_test

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/store/storetest"
)

var allUses = []store.Use{store.UseService, store.UseRelay, store.UseSweeper, store.UseReader, store.UseOperator}

// troupe has a role for each use, with a name that has to be quoted, and what was sent as each.
type troupe struct {
	roles map[store.Use]string
	sent  map[store.Use]*recorder
}

func newTroupe(t *testing.T, db *pgtest.DB) troupe {
	t.Helper()
	all := troupe{make(map[store.Use]string), make(map[store.Use]*recorder)}
	for _, use := range append([]store.Use{store.UseEraser}, allUses...) {
		role := `The "` + string(use) + `" of ` + db.Schema[:20]
		quoted := pgx.Identifier{role}.Sanitize()
		_, err := db.Pool.Exec(t.Context(), `CREATE ROLE `+quoted)
		require.NoError(t, err)
		t.Cleanup(func() {
			_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), `DROP OWNED BY `+quoted+`; DROP ROLE `+quoted)
			require.NoError(t, err)
		})
		all.roles[use], all.sent[use] = role, &recorder{sent: make(map[string][]any)}
	}
	return all
}

// admit gives each role what is printed for it, and takes from everybody else what Postgres gives to all.
func (all troupe) admit(t testing.TB, db *pgtest.DB) {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), `REVOKE EXECUTE ON FUNCTION `+table(db, "clock")+` FROM PUBLIC`)
	require.NoError(t, err)
	for use, role := range all.roles {
		grants, err := postgres.Grants(db.Schema, role, use)
		require.NoError(t, err)
		_, err = db.Pool.Exec(t.Context(), strings.Join(grants, "\n"))
		require.NoError(t, err)
	}
}

func (all troupe) cast(t *testing.T, db *pgtest.DB) cast {
	t.Helper()
	play := func(use store.Use) *postgres.Store { return playing(t, db, all.roles[use], all.sent[use]) }
	st := cast{play(store.UseService), play(store.UseRelay), play(store.UseSweeper), play(store.UseReader), play(store.UseOperator), play(store.UseEraser)}
	st.Store.ListenTo(st.operator)
	return st
}

// The whole contract holds when each does its part with no more than the rights that are printed for it. Then
// each right is taken away in turn, and something that was sent before is refused.
func TestGrants_AreAllThatIsNeededAndNoMore(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	all := newTroupe(t, db)
	all.admit(t, db)
	t.Run("Enough", func(t *testing.T) {
		stock := pgtest.NewStock(t, func(t testing.TB, db *pgtest.DB) {
			addEffects(t, db)
			all.admit(t, db)
			_, err := db.Pool.Exec(t.Context(), `GRANT ALL ON `+table(db, "effect")+` TO PUBLIC`)
			require.NoError(t, err)
		})
		storetest.Run(t, func(t *testing.T) storetest.Backend {
			db := stock.Take(t)
			return castBackend(db, all.cast(t, db))
		})
	})
	seldom(t, db, all.cast(t, db))
	flowing(t, all.cast(t, db))
	own := poolOf(db, all.roles[store.UseService], all.sent[store.UseService])
	require.NoError(t, pgx.BeginFunc(t.Context(), own, func(tx pgx.Tx) error { return all.cast(t, db).Tx(tx).Append(t.Context(), note("own")) }))

	// These are sent by commands, and by people.
	for _, sql := range []string{`SELECT version FROM ` + table(db, "schema_version"), `SELECT FROM ` + table(db, "claims")} {
		all.sent[store.UseReader].note(sql, nil)
	}
	for _, use := range []store.Use{store.UseReader, store.UseService} { // who repairs looks, too, and does what handlers would have done
		for sql, args := range all.sent[use].all() {
			all.sent[store.UseOperator].note(sql, args)
		}
	}
	// This is sent by a trigger.
	all.sent[store.UseService].note(`UPDATE `+table(db, "outbox_delayed")+` SET due_at = now()`, nil)
	// Some rights are needed only when there is something to do.
	for _, sql := range []string{
		`INSERT INTO ` + table(db, "outbox_delayed") + ` (due_at, bucket, message_id, topic, headers, payload) VALUES ('-infinity', 0, '1', 'topic', '{}', '')`,
		`INSERT INTO ` + table(db, "outbox_parked") + ` (id, at, next_at, attempts, bucket, message_id, topic, last_error, headers, payload)
VALUES (1 << 30, now(), now(), 1, 0, '1', 'topic', '', '{}', '')`,
	} {
		_, err := db.Pool.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	conn, err := pgx.Connect(t.Context(), db.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for _, use := range allUses {
		needed := make(map[granted]bool) // of a ring one table is enough
		for _, one := range grantsOf(t, db, all.roles[use]) {
			whole := granted{numbered.ReplaceAllString(one.On, "_*"), one.Kind, one.Privilege}
			needed[whole] = needed[whole] || all.needs(t, conn, db, use, one)
		}
		require.NotEmpty(t, needed)
		for one, is := range needed {
			assert.True(t, is, "%s: %s on %s is granted, and nothing needs it", use, one.Privilege, one.On)
		}
	}
}

// granted is a right that a role has in the schema.
type granted struct{ On, Kind, Privilege string }

var numbered = regexp.MustCompile(`_\d+$`)

func grantsOf(t *testing.T, db *pgtest.DB, role string) (rights []granted) {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), `
SELECT relname::text, CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, privilege_type
FROM pg_class CROSS JOIN aclexplode(relacl) AS given
WHERE relnamespace = to_regnamespace(quote_ident($1)) AND grantee = (SELECT oid FROM pg_roles WHERE rolname = $2)
UNION ALL
SELECT proname || '()', 'FUNCTION', privilege_type
FROM pg_proc CROSS JOIN aclexplode(proacl) AS given
WHERE pronamespace = to_regnamespace(quote_ident($1)) AND grantee = (SELECT oid FROM pg_roles WHERE rolname = $2)
ORDER BY 1, 3`, db.Schema, role)
	require.NoError(t, err)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[granted])
	require.NoError(t, err)
	return all
}

// needs reports whether anything that was sent is refused without the right.
func (all troupe) needs(t *testing.T, conn *pgx.Conn, db *pgtest.DB, use store.Use, one granted) bool {
	t.Helper()
	exec := func(sql string, args ...any) {
		t.Helper()
		_, err := conn.Exec(t.Context(), sql, args...)
		require.NoError(t, err)
	}
	name := strings.TrimSuffix(one.On, "()")
	named := regexp.MustCompile(`\b` + name + `\b`)
	for sql, args := range all.sent[use].all() {
		if !strings.Contains(sql, name) || !named.MatchString(sql) {
			continue
		}
		sql = ofTest.ReplaceAllString(sql, db.Schema)
		exec(`BEGIN`)
		exec(`REVOKE ` + one.Privilege + ` ON ` + one.Kind + ` ` + pgx.Identifier{db.Schema}.Sanitize() + `.` + one.On + ` FROM ` + pgx.Identifier{all.roles[use]}.Sanitize())
		exec(`SET LOCAL ROLE ` + pgx.Identifier{all.roles[use]}.Sanitize())
		exec(`SELECT set_config('oncebox_claim.locked', 'true', true), set_config('oncebox_tick.last_id', '1', true),
  set_config('oncebox_cursor.kept', '[]', true), set_config('oncebox_reset.prev', '1:1:', true)`)
		_, err := conn.Exec(t.Context(), sql, args...)
		exec(`ROLLBACK`)
		if err != nil && strings.Contains(err.Error(), "42501") {
			return true
		}
	}
	return false
}

// ofTest is the schema of any test.
var ofTest = regexp.MustCompile(`test_[0-9a-z]{16,}`)

func TestGrants_EveryTableHasSomebodyWhoNeedsIt(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	grants, err := postgres.Grants(db.Schema, "all", allUses...)
	require.NoError(t, err)
	rows, err := db.Pool.Query(t.Context(), `SELECT relname::text FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident($1)) AND relkind IN ('r', 'p', 'v')`, db.Schema)
	require.NoError(t, err)
	tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	require.Greater(t, len(tables), 100)
	for _, name := range tables {
		require.Regexp(t, `\.`+name+`\b`, strings.Join(grants, "\n"),
			"a new table: say in needs, in rights.go, who does what with it")
	}
}
