package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

func TestDoctor_SaysWhatToDo(t *testing.T) {
	db := pgtest.Migrated(t)
	t.Setenv(cli.DSNVariable, db.DSN)
	_, err := db.Pool.Exec(t.Context(), `ALTER TABLE `+db.Schema+`.inbox SET (autovacuum_enabled = off)`)
	require.NoError(t, err)

	status, out, errOut := execute(t, "", "doctor", "--schema", db.Schema)
	require.Equal(t, cli.StatusFound, status)
	require.Contains(t, out, "WRONG: autovacuum-off\n  inbox: autovacuum_enabled is off\n  Why it hurts: ")
	require.Contains(t, out, "\n  What to do: ")
	require.Contains(t, errOut, "something is wrong")

	status, out, _ = execute(t, "", "doctor", "--json", "--schema", db.Schema)
	require.Equal(t, cli.StatusFound, status)
	var findings []doctor.Finding
	require.NoError(t, json.Unmarshal([]byte(out), &findings))
	require.NotEmpty(t, findings)
	require.NotContains(t, out, db.DSN)
}

func TestDoctor_MissingTablesAreAFinding(t *testing.T) {
	db := pgtest.Open(t)
	t.Setenv(cli.DSNVariable, db.DSN)
	status, out, _ := execute(t, "", "doctor", "--schema", db.Schema)
	require.Equal(t, cli.StatusFound, status)
	require.Contains(t, out, "WRONG: migrations-pending")
}

func TestDoctor_SourceNeedsNoDatabase(t *testing.T) {
	t.Setenv(cli.DSNVariable, "")
	dir := t.TempDir()
	status, out, errOut := execute(t, "", "doctor", "--source", dir+"/...")
	require.Zero(t, status, errOut)
	require.Equal(t, "nothing found\n", out)
	status, out, errOut = execute(t, "", "doctor", "--json", "--source", dir)
	require.Zero(t, status, errOut)
	require.Equal(t, "[]\n", out)

	program := "package run\n\nimport \"github.com/ThreeDotsLabs/watermill/message/router/middleware\"\n\nvar once = middleware.Deduplicator{}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "run.go"), []byte(program), 0o600))
	status, out, _ = execute(t, "", "doctor", "--source", dir)
	require.Equal(t, cli.StatusFound, status)
	require.Contains(t, out, "run.go:5: middleware.Deduplicator")

	status, _, errOut = execute(t, "", "doctor")
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, errOut, cli.DSNVariable+" is not set")
}

func TestDoctor_FoldersMayBeArguments(t *testing.T) {
	t.Setenv(cli.DSNVariable, "")
	dir := t.TempDir()
	program := "package run\n\nimport \"github.com/ThreeDotsLabs/watermill/message/router/middleware\"\n\nvar once = middleware.Deduplicator{}\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "run.go"), []byte(program), 0o600))
	status, out, errOut := execute(t, "", "doctor", dir+"/...")
	require.Equal(t, cli.StatusFound, status)
	require.Contains(t, out, "run.go:5: middleware.Deduplicator")
	require.Equal(t, "oncebox: something is wrong: 1 finding\n", errOut)

	status, out, errOut = execute(t, "", "doctor", "secret-key")
	require.Equal(t, cli.StatusWrongUse, status)
	require.NotContains(t, out+errOut, "secret")
}

func TestDoctor_CountsItsHeadings(t *testing.T) {
	b := setup(t)
	for _, table := range []string{"inbox", "idempotency_store"} {
		_, err := b.db.Pool.Exec(t.Context(), `ALTER TABLE `+b.db.Schema+`.`+table+` SET (autovacuum_enabled = off)`)
		require.NoError(t, err)
	}
	out, _ := b.do(cli.StatusFound, "doctor")
	require.Equal(t, 2, strings.Count(out, "autovacuum_enabled is off"))
	require.Contains(t, out, "\n"+strconv.Itoa(strings.Count(out, "WRONG: "))+" wrong, ")
}
