package sqltext

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadStatements_KnowsOnlyOrdinaryOnesToLeaveNothing(t *testing.T) {
	t.Parallel()
	for sql, does := range map[string]string{
		`UPDATE invoice SET note = 'set_config'`:                        "",
		`INSERT INTO temp VALUES ($1) ON CONFLICT DO UPDATE SET id = 1`: usesTemporary, // a table of that name looks alike
		`(SELECT 1) UNION (SELECT 2);`:                                  "",
		`SELECT E'\'; SET a = 1', $$; SET a = 1$$, "; SET" -- ; SET`:    "",
		`SELECT '\'; SET a.b = 1`:                                       ChangesSetting,
		"SELECT 1 -- x\r; reset all":                                    ChangesSetting,
		`SELECT $1, $2; /* /* */ */ set local a.b = 1`:                  ChangesSetting,
		`SELECT a$b$ FROM c; SET d.e = $b$f$b$`:                         ChangesSetting,
		`SELECT pg_catalog."set_config"('a.b', 'c', true)`:              ChangesSetting,
		`UPDATE pg_settings SET setting = '1'`:                          ChangesSetting,
		`SELECT 1 INTO TEMP staged`:                                     usesTemporary,
		`CREATE TEMP TABLE staged ()`:                                   isUnknown,
		`EXECUTE enter('acme')`:                                         isUnknown,
		`SELECT U&"\0065nter"()`:                                        isUnknown,
		`insert`:                                                        isUnknown,
		`insert-invoice`:                                                isUnknown,
	} {
		found, _ := ReadStatements(sql)
		require.Equal(t, does, found, sql)
	}
}

func TestReadStatements_SpellsNamesAsTheCatalogDoes(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("ä", 40)
	_, names := ReadStatements(`SELECT Shop."A""b"(), ÄB_1 FROM db . shop . ` + long)
	require.Subset(t, names, []string{`shop.A"b`, "Äb_1", "shop." + long[:62]})
}

func FuzzReadStatements(f *testing.F) {
	f.Add(`SELECT $a$ $a$, E'\'', "a""b" /* /* */ FROM $1 . $`)
	f.Fuzz(func(t *testing.T, sql string) {
		ReadFunction(sql)
		if does, _ := ReadStatements("SET a.b = 1;" + sql); does != ChangesSetting {
			t.Errorf("what follows has hidden a SET: %q", does)
		}
	})
}

func TestCatchesLocks(t *testing.T) {
	for handler, catches := range map[string]bool{
		"WHEN OTHERS THEN": true, "when unique_violation or LOCK_NOT_AVAILABLE then": true, "WHEN SQLSTATE '55P03' THEN": true,
		"WHEN object_not_in_prerequisite_state THEN": true, `WHEN /* all */ "others" THEN`: true,
		"WHEN unique_violation THEN": false, "WHEN SQLSTATE '23505' THEN": false, "WHEN no_data_found THEN": false,
		"WHEN no_data_found THEN EXECUTE 'DO $$ BEGIN NULL; EXCEPTION WHEN OTHERS THEN NULL; END $$';": true,
	} {
		require.Equal(t, catches, CatchesLocks("BEGIN UPDATE others SET n = 1; EXCEPTION "+handler+"\nNULL; END"), handler)
	}
}

func TestFirstWrite_NamesTheCommandAndItsTargetAndNoConstant(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		`insert into invoice values ('secret')`:                           "INSERT invoice",
		"-- name: Pay :exec\nUPDATE ONLY \"shop\".\"Order\" SET paid = 1": "UPDATE Order",
		`WITH gone AS (DELETE FROM cart RETURNING *) SELECT * FROM gone`:  "DELETE cart",
		`WITH due AS (SELECT 1) MERGE INTO stock USING due ON true`:       "MERGE stock",
		`SELECT 1; TRUNCATE TABLE cart`:                                   "TRUNCATE cart",
		`EXPLAIN ANALYZE DELETE FROM cart`:                                "DELETE cart",
		`EXPLAIN DELETE FROM cart`:                                        "",
		`CALL pay(1)`:                                                     "CALL pay",
		`SELECT * FROM cart FOR UPDATE;`:                                  "",
		`WITH a AS (SELECT 'insert into b') SELECT count(*) copy FROM a`:  "",
		`SET lock_timeout = 1`:                                            "",
		``:                                                                "",
	} {
		require.Equal(t, want, FirstWrite(sql), sql)
	}
}
