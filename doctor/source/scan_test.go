package source

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Lines in testdata say what is found there, and nothing else is.
func TestScan_FindsWhatIsWrongAndNothingElse(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*/*.go")
	require.NoError(t, err)
	below, err := filepath.Glob("testdata/*/*/*.go")
	require.NoError(t, err)
	files = append(files, below...)
	var expected []string
	for _, name := range files {
		file, err := os.Open(name)
		require.NoError(t, err)
		defer file.Close()
		lines := bufio.NewScanner(file)
		for number := 1; lines.Scan(); number++ {
			_, rules, _ := strings.Cut(lines.Text(), "// finds ")
			for _, rule := range strings.Fields(rules) {
				expected = append(expected, fmt.Sprintf("%s:%d %s", filepath.ToSlash(name), number, rule))
			}
		}
		require.NoError(t, lines.Err())
	}
	findings, err := Scan("testdata/...")
	require.NoError(t, err)
	var found []string
	for _, one := range findings {
		found = append(found, one.Subject+" "+one.Rule)
	}
	slices.Sort(expected)
	slices.Sort(found)
	require.Equal(t, expected, found)
	for _, rule := range rules() {
		require.True(t, slices.ContainsFunc(expected, func(line string) bool { return strings.HasSuffix(line, " "+rule.Rule) }), rule.Rule)
	}
}

func TestScan_AFileThatIsNoGoIsNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "broken.go"), []byte("package"), 0o600))
	_, err := Scan(dir)
	require.ErrorContains(t, err, "broken.go:1")
	_, err = Scan(filepath.Join(dir, "missing"))
	require.ErrorContains(t, err, "missing")
}

func TestScan_LeavesOutWhatTheGoCommandDoes(t *testing.T) {
	t.Parallel()
	findings, err := Scan("./...")
	require.NoError(t, err)
	require.Empty(t, findings, "testdata is below")
}

func TestScan_TakesStatementsWithAContextForJoinedIfTheProgramHasThatHandle(t *testing.T) {
	t.Parallel()
	const program = `package main

import (
	"context"
	"database/sql"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

func run(ctx context.Context, pool *sql.DB, st *postgres.SQLStore) {
	%s
	billing, _ := consumer.New(st, consumer.Config{})
	_ = billing.Deliver(ctx, consumer.Delivery{}, func(ctx context.Context) error {
		db.ExecContext(ctx, "INSERT")
		db.Exec("UPDATE")
		return nil
	})
}`
	for wiring, want := range map[string][]string{"db := pool": {"main.go:15", "main.go:16"}, "db := st.Joined()": {"main.go:16"}} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), fmt.Appendf(nil, program, wiring), 0o600))
		findings, err := Scan(dir)
		require.NoError(t, err)
		var found []string
		for _, one := range findings {
			found = append(found, filepath.Base(one.Subject))
		}
		require.Equal(t, want, found)
	}
}

func TestScan_TakesTheHandleOfAPgxStoreForNoPool(t *testing.T) {
	t.Parallel()
	const program = `package main

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

func run(ctx context.Context, pool *pgxpool.Pool, st *postgres.Store) {
	db := st.Joined()
	billing, _ := consumer.New(st, consumer.Config{})
	_ = billing.Deliver(ctx, consumer.Delivery{}, func(c context.Context) error {
		db.Exec(c, "INSERT")
		db.Begin(c)
		pool.Exec(c, "UPDATE")
		short, _ := context.WithCancel(c)
		db.Exec(short, "DELETE")
		return nil
	})
}`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o600))
	findings, err := Scan(dir)
	require.NoError(t, err)
	require.Len(t, findings, 1)
	require.Equal(t, "main.go:18", filepath.Base(findings[0].Subject))
}
