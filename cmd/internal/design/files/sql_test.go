package files_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
)

func connect(t *testing.T) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), pgtest.Empty(t))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	return conn
}

func TestSchema_IsThatOfMigrationsAndSaysWhatEachConstraintHolds(t *testing.T) {
	t.Parallel()
	schema := written(t, designtest.Shop())["schema.sql"].Content
	var printed strings.Builder
	require.NoError(t, migrations.Print(&printed, migrations.Options{}))
	said := regexp.MustCompile(`(?m)^    -- .*\n(    CONSTRAINT)`)
	require.Contains(t, said.ReplaceAllString(schema, "$1"), printed.String())
	lines := strings.Split(schema, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "    CONSTRAINT") {
			require.Regexp(t, `^    -- [a-z].+`, lines[i-1], line)
		}
	}
	_, err := connect(t).Exec(t.Context(), schema)
	require.NoError(t, err)
}

func TestReference_LetsAnIntentInOnce(t *testing.T) {
	t.Parallel()
	conn := connect(t)
	facts := java()
	facts.Database = fact("PostgreSQL")
	made := written(t, facts)
	_, err := conn.Exec(t.Context(), made["schema.sql"].Content)
	require.NoError(t, err)
	const insert = `INSERT INTO idempotency_store (action, user_id, idempotency_key, fingerprint, locked_until, expires_at)
		VALUES ('charge', $1, 'order-61', repeat('0', 64), now(), now() - interval '1 hour')`
	for _, user := range []string{"ada", "bob"} {
		_, err = conn.Exec(t.Context(), insert, user)
		require.NoError(t, err)
	}
	_, err = conn.Exec(t.Context(), insert, "ada")
	require.ErrorContains(t, err, "pk_idempotency")
	_, err = conn.Exec(t.Context(), `UPDATE idempotency_store SET status = 'COMPLETED' WHERE user_id = 'ada'`)
	require.ErrorContains(t, err, "chk_")
	_, err = conn.Exec(t.Context(), `UPDATE idempotency_store SET status = 'COMPLETED', locked_until = NULL, completed_at = now() WHERE user_id = 'ada'`)
	require.NoError(t, err)
	swept, err := conn.Exec(t.Context(), made["sweep.sql"].Content)
	require.NoError(t, err)
	require.EqualValues(t, 1, swept.RowsAffected(), "what has not ended stays")
}

func TestUnique_IndexesAreMadeWhateverTablesAreCalled(t *testing.T) {
	t.Parallel()
	conn := connect(t)
	facts := designtest.Shop()
	for i, name := range nasty {
		column := nasty[(i+1)%len(nasty)]
		_, err := conn.Exec(t.Context(), `CREATE TABLE `+pgx.Identifier{name}.Sanitize()+` (`+pgx.Identifier{column}.Sanitize()+` text)`)
		require.NoError(t, err)
		facts.Once = append(facts.Once, design.Fact[design.Unique]{Is: design.Unique{Table: name, Columns: []string{column}}, Why: "one\n; DROP TABLE x"})
	}
	facts.Once[0].Is.Held = true
	for _, statement := range strings.SplitAfter(written(t, facts)["unique.sql"].Content, ";\n") {
		_, err := conn.Exec(t.Context(), statement)
		require.NoError(t, err, statement)
	}
	var unique int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM pg_indexes WHERE schemaname = 'public' AND indexdef LIKE 'CREATE UNIQUE%'`).Scan(&unique))
	require.Equal(t, len(nasty), unique)
}

func TestIdentifier_QuotesEachWordThatIsReserved(t *testing.T) {
	t.Parallel()
	rows, err := connect(t).Query(t.Context(), `SELECT word FROM pg_get_keywords() WHERE catcode IN ('R', 'T')`)
	require.NoError(t, err)
	words, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	for _, word := range words {
		require.Equal(t, `"`+word+`"`, files.Identifier(design.Plan{}, word))
	}
	require.Equal(t, "invoice", files.Identifier(design.Plan{}, "invoice"))
}
