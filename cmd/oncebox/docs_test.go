package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

const (
	docs       = "../../docs"
	operations = docs + "/operations"
)

// blocks are the fenced blocks of a page, by their kind.
func blocks(t *testing.T, page string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	found := make(map[string][]string)
	for _, one := range regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$").FindAllStringSubmatch(string(text), -1) {
		found[one[1]] = append(found[one[1]], one[2])
	}
	return found
}

// pages are all of the documentation, for people and for machines.
func pages(t *testing.T) []string {
	t.Helper()
	found := []string{"../../README.md", "../../CHANGELOG.md", "../../test/operations/session/README.md"}
	require.NoError(t, filepath.WalkDir(docs, func(path string, _ fs.DirEntry, err error) error {
		if slices.Contains([]string{".md", ".yaml"}, filepath.Ext(path)) {
			found = append(found, path)
		}
		return err
	}))
	return found
}

func TestDocs_CommandsAreThere(t *testing.T) {
	t.Parallel()
	checked := 0
	for _, page := range pages(t) {
		for kind, all := range blocks(t, page) {
			for line := range strings.Lines(strings.Join(all, "")) {
				switch {
				case kind == "sh", kind == "console" && strings.HasPrefix(line, "$ "), kind == "" && strings.HasPrefix(line, "oncebox "):
				default:
					continue // an answer, or another language
				}
				line, _, _ = strings.Cut(line, " #")
				for _, words := range commandsIn(line) {
					mustBeThere(t, page, words, !strings.Contains(line, "xargs"))
					checked++
				}
			}
		}
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, one := range regexp.MustCompile("`(oncebox [^`\n]+)`").FindAllStringSubmatch(string(text), -1) {
			for _, words := range commandsIn(one[1]) {
				mustBeThere(t, page, words, false)
				checked++
			}
		}
	}
	require.Greater(t, checked, 100)
}

var shellWord = regexp.MustCompile(`'[^']*'|"[^"]*"|[|;&<>]+|[^\s'"|;&<>]+`)

// commandsIn are the commands of oncebox in a line for a shell, each with its words.
func commandsIn(line string) (commands [][]string) {
	within := false
	for _, word := range shellWord.FindAllString(line, -1) {
		switch {
		case strings.ContainsAny(word[:1], "|;&<>"):
			within = false
		case word == "oncebox" && !within:
			within = true
			commands = append(commands, nil)
		case within && word != "…":
			commands[len(commands)-1] = append(commands[len(commands)-1], strings.Trim(word, `'"`))
		}
	}
	return commands
}

// mustBeThere parses a command as it would be, and does not run it. One that is whole has its arguments.
func mustBeThere(t *testing.T, page string, words []string, whole bool) {
	t.Helper()
	root := rootCommand()
	root.InitDefaultCompletionCmd() // cobra adds it when it runs
	command, rest, err := root.Find(words)
	require.NoError(t, err, "%s: oncebox %s", page, words)
	command.InitDefaultHelpFlag()
	require.NoError(t, command.ParseFlags(rest), "%s: oncebox %s", page, words)
	if whole {
		require.True(t, command.Runnable(), "%s: oncebox %s", page, words)
		require.NoError(t, command.ValidateArgs(command.Flags().Args()), "%s: oncebox %s", page, words)
	} else if !command.Runnable() {
		require.Empty(t, command.Flags().Args(), "%s: oncebox %s", page, words)
	}
}

// The page's rows share out the tables: each counts those that fit its patterns, and no earlier row's.
func TestDocs_CountTheTablesThatAreCreated(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	names := func(query string) []string {
		rows, _ := db.Pool.Query(t.Context(), query, db.Schema) // CollectRows returns the error
		all, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		return all
	}
	tables := names(`SELECT tablename FROM pg_tables WHERE schemaname = $1`)
	page, err := os.ReadFile(docs + "/how-it-works.md")
	require.NoError(t, err)
	require.Contains(t, string(page), fmt.Sprintf("%d tables, %d views and %d functions", len(tables),
		len(names(`SELECT viewname FROM pg_views WHERE schemaname = $1`)),
		len(names(`SELECT routine_name FROM information_schema.routines WHERE routine_schema = $1`))))
	readme, err := os.ReadFile("../../README.md")
	require.NoError(t, err)
	require.Contains(t, string(readme), fmt.Sprintf("creates %d tables", len(tables)))

	for _, row := range regexp.MustCompile("(?m)^\\| `(.+)` \\| (\\d+) \\|").FindAllStringSubmatch(string(page), -1) {
		before := len(tables)
		tables = slices.DeleteFunc(tables, regexp.MustCompile("^("+strings.NewReplacer("`, `", "|", "*", ".*").Replace(row[1])+")$").MatchString)
		require.Equal(t, row[2], fmt.Sprint(before-len(tables)), row[1])
	}
	require.Empty(t, tables)
}

// Each statement of the runbook runs, on tables as they are now.
func TestOperations_StatementsRun(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	ours := strings.NewReplacer("oncebox.", db.Schema+".", "SCHEMA oncebox ", "SCHEMA "+db.Schema+" ", "TO billing", "TO CURRENT_USER")
	for _, page := range []string{operations + ".md", docs + "/deployment.md", docs + "/consumers.md"} {
		for _, block := range blocks(t, page)["sql"] {
			for statement := range strings.SplitSeq(strings.TrimSpace(block), ";\n") {
				_, err := db.Pool.Exec(t.Context(), ours.Replace(statement))
				require.NoError(t, err, "%s: %s", page, statement)
			}
		}
	}
}
