package sqltext

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const atomicBody = `CREATE OR REPLACE FUNCTION f(a int) RETURNS int BEGIN ATOMIC SELECT 1; SELECT CASE WHEN a > 0 THEN 1 END; END`

func TestGist_FindsWhatEndsTheTransaction(t *testing.T) {
	t.Parallel()
	for command, statements := range map[string][]string{
		"COMMIT": {
			`COMMIT`, ` commit work;`, `Commit And Chain`, `BEGIN; SELECT 1; COMMIT`, "-- a\rCOMMIT", `/* a /* b */ */ COMMIT -- c`,
			`SELECT '\'; COMMIT`, `SELECT $1, a$b$; COMMIT`, atomicBody + `; COMMIT`, `SELECT begin atomic FROM t; COMMIT`,
			`CREATE FUNCTION f(begin atomic) RETURNS int RETURN 1; COMMIT`,
		},
		"ROLLBACK":            {`ROLLBACK`, `rollback transaction and no chain`, `ROLLBACK; BEGIN`, `ROLLBACK TO a; ROLLBACK`, `ROLLBACK /* TO a */`},
		"END":                 {`END`, `end transaction`, atomicBody + `; END`, `CREATE PROCEDURE p() BEGIN ATOMIC END; END`},
		"ABORT":               {`;;abort`, `ABORT AND CHAIN`},
		"PREPARE TRANSACTION": {`PREPARE TRANSACTION 'a'`, `SELECT 1; prepare transaction $$a$$`},
		"": {
			``, `;`, `BEGIN`, `SAVEPOINT a; RELEASE a`, `ROLLBACK TO a`, `rollback work /* ; */ to savepoint a`,
			`SELECT '; COMMIT'`, `SELECT E'\'; COMMIT'`, `SELECT 'a''; COMMIT'`, `SELECT $$; COMMIT$$, $a$ $$; END $a$`, `SELECT 1 AS "; END"`,
			`SELECT 1 -- ; COMMIT`, `SELECT 1 /* /* */ ; COMMIT */`, `SELECT 1; SELECT CASE WHEN true THEN 1 END;`,
			`DO $$ BEGIN PERFORM 1; END $$`, atomicBody, atomicBody + `; ` + atomicBody, `CREATE TEMP TABLE t () ON COMMIT DROP; SELECT 1`,
			`PREPARE transaction AS SELECT 1`, `PREPARE transaction (int) AS SELECT $1`, `commit-order`, `end_of_day`, `rollback2`,
		},
	} {
		for _, sql := range statements {
			require.Equal(t, command, ReadGist(sql).Ends, sql)
		}
	}
}

func FuzzGist_Ends(f *testing.F) {
	for _, seed := range []string{atomicBody, `CREATE FUNCTION ) BEGIN ATOMIC`, `E'\`, `$a$; END`, "ROLLBACK -- \r TO a", `PREPARE`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		ReadGist(sql)
		require.Equal(t, "COMMIT", ReadGist("SELECT 1; COMMIT;"+sql).Ends, "what follows has hidden it")
	})
}
