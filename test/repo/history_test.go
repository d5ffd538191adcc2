package repo_test

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ofHistory are the pages that may speak of earlier releases.
var ofHistory = []string{"CHANGELOG.md", "docs/upgrading.md"}

// commitIn finds the commit of a release, or a word that looks like another.
func commitIn(t *testing.T) func(text string) string {
	t.Helper()
	page, err := os.ReadFile("docs/upgrading.md")
	require.NoError(t, err)
	releases := found(`(?m)^\| v[\d.]+ \| ([0-9a-f]{7,}) \|`, string(page))
	require.NotEmpty(t, releases)
	return regexp.MustCompile(strings.Join(releases, "|") + `|(?i:commit|release) [0-9a-f]{7,40}\b`).FindString
}

func TestHistory_IsOnOnePage(t *testing.T) {
	t.Parallel()
	commit := commitIn(t)
	rules := regexp.MustCompile(`(?i)(earlier|older|old|former|previous|first|last) releases?\b|\blenient|strict (rules|consumer)|\[strict`)
	for page, text := range textsOf(t, ".md") {
		if slices.Contains(ofHistory, page) {
			continue
		}
		if named := commit(text); named != "" {
			t.Errorf("%s names %s, which belongs into docs/upgrading.md", page, named)
		}
		// The tests' own pages say how upgrades are tested.
		if said := rules.FindString(normalize(text)); said != "" && !strings.HasPrefix(page, "test/") {
			t.Errorf("%s has %q, which belongs into docs/upgrading.md", page, said)
		}
	}
}

func TestUpgrading_FitsOnTwoScreens(t *testing.T) {
	t.Parallel()
	page := textsOf(t, ".md")["docs/upgrading.md"]
	require.LessOrEqual(t, strings.Count(page, "\n"), 80)
	require.LessOrEqual(t, len(strings.Fields(strings.ReplaceAll(page, "|", " "))), 750)
}

// publicPackages returns what go doc shows of each package that users can import or install, by its folder.
func publicPackages(t *testing.T) map[string]*doc.Package {
	t.Helper()
	files, positions := make(map[string][]*ast.File), token.NewFileSet()
	for file, text := range textsOf(t, ".go") {
		if isTest(file) || strings.Contains(file, "internal/") || strings.HasPrefix(file, "examples/") || strings.HasPrefix(file, "tools/") {
			continue
		}
		parsed, err := parser.ParseFile(positions, file, text, parser.ParseComments)
		require.NoError(t, err)
		files[path.Dir(file)] = append(files[path.Dir(file)], parsed)
	}
	packages := make(map[string]*doc.Package)
	for folder, all := range files {
		shown, err := doc.NewFromFiles(positions, all, path.Join(module, folder))
		require.NoError(t, err)
		packages[folder] = shown
	}
	require.Contains(t, packages, "store/redis")
	return packages
}

// A reader of stored data names the release that wrote it by its number.
func TestHistory_NoSourceFileNamesACommit(t *testing.T) {
	t.Parallel()
	commit := commitIn(t)
	for file, text := range textsOf(t, ".go", ".sql", ".html", ".js", ".yaml", ".json") {
		if named := commit(text); named != "" && !isTest(file) {
			t.Errorf("%s names %s: use the release's number, which docs/upgrading.md has", file, named)
		}
	}
}
