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
	makefile, err := os.ReadFile("Makefile")
	require.NoError(t, err)
	releases := strings.Fields(strings.Join(found(`RELEASES := (.+)`, string(makefile)), " "))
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

// commentsOf returns the comments of a package, and of its exported names and fields.
func commentsOf(pkg *doc.Package) string {
	comments := []string{pkg.Doc}
	within := func(node ast.Node) bool {
		if comment, is := node.(*ast.Comment); is {
			comments = append(comments, comment.Text)
		}
		return true
	}
	values, functions := slices.Concat(pkg.Consts, pkg.Vars), pkg.Funcs
	for _, one := range pkg.Types {
		comments = append(comments, one.Doc)
		ast.Inspect(one.Decl, within)
		values, functions = slices.Concat(values, one.Consts, one.Vars), slices.Concat(functions, one.Funcs, one.Methods)
	}
	for _, one := range values {
		comments = append(comments, one.Doc)
		ast.Inspect(one.Decl, within)
	}
	for _, one := range functions {
		comments = append(comments, one.Doc)
	}
	return strings.Join(comments, "\n")
}

func TestHistory_TheAPIReferenceNamesNoCommit(t *testing.T) {
	t.Parallel()
	commit := commitIn(t)
	for folder, pkg := range publicPackages(t) {
		if named := commit(commentsOf(pkg)); named != "" {
			t.Errorf("go doc of %s names %s, which belongs into docs/upgrading.md", folder, named)
		}
	}
}

func TestHistory_NoMessageNamesACommit(t *testing.T) {
	t.Parallel()
	commit := commitIn(t)
	for file, text := range textsOf(t, ".go") {
		if isTest(file) || file == "internal/triage/causes.go" { // it only digests a former reason, to know that one's ID
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(parsed) {
			if literal, is := node.(*ast.BasicLit); is && commit(literal.Value) != "" {
				t.Errorf("%s has a text that names %s", file, commit(literal.Value))
			}
		}
	}
}
