package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

var wholeGraph = sync.OnceValues(func() (graph, error) {
	found, err := wholeTree()
	if err != nil {
		return nil, err
	}
	return readGraph(context.Background(), found)
})

// form is how a plan runs a package: not at all, short, or some or all of its tests in full.
func (p *plan) form(dir string) string {
	switch c := p.choices[dir]; {
	case c == nil:
		return "not"
	case !c.full:
		return "short"
	case len(c.tests) < c.of:
		return "some"
	}
	return "full"
}

func TestChanged_RunsWhatAChangeCanAffect(t *testing.T) {
	t.Parallel()
	g, err := wholeGraph()
	require.NoError(t, err)
	files := func(names ...string) change { return change{files: names} }
	for fact, c := range map[string]struct {
		change change
		want   string
	}{
		"nothing has changed": {files(passedFile), "test/repo=full test/layers=some consumer=not test/e2e=not"},
		"a page has the tests that read it": {
			files("docs/providers.md"), "test/repo=full dedup/provider=some dedup=not consumer=not test/e2e=not",
		},
		"a page that is named in parts":   {files("docs/monitoring/alerts.yaml"), "test/operations/monitoring=some test/operations/session=full test/e2e=not"},
		"a test has no importers":         {files("consumer/leased_test.go"), "consumer=full jobs=not"},
		"data has the tests that read it": {files("cmd/internal/design/answers/testdata/java.yaml"), "cmd/internal/design/answers=full cmd/test/design=some"},
		"importers run short": {
			files("consumer/middleware.go"), "consumer=full jobs=short test/e2e=short test/faults/crash=short test/operations/hygiene=short dedup=not migrations=not",
		},
		"the engine has the consumer's tests":    {files("internal/engine/admit.go"), "consumer=full jobs=short"},
		"an embedded file is code":               {files("migrations/0001_inbox.sql"), "migrations=full store/postgres=full test/e2e=short"},
		"a broker has its layer":                 {files("consumer/kafka/config.go"), "test/e2e=full test/random/order=full store/mongodb=not"},
		"a store has its layer":                  {files("store/mongodb/pulse.go"), "store/mongodb=full test/faults/cluster=full test/faults/crash=some test/e2e=not"},
		"shared rules reach both stores":         {files("store/internal/items/table.go"), "store/redis=full store/dynamodb=full test/random/races=full"},
		"a program that tests build":             {files("cmd/oncebox/main.go"), "cmd/oncebox=full test/operations/hygiene=full test/faults/failover=some consumer=not"},
		"what a built program imports":           {files("cmd/internal/top/top.go"), "test/operations/monitoring=short test/faults/failover=short"},
		"a command has the command's tests":      {files("cmd/internal/keys/keyset.go"), "cmd/oncebox=full"},
		"the contract runs on every store":       {files("store/storetest/leases.go"), "store/postgres=full store/mongodb=full store/dynamodb=full"},
		"a feature has the tests written for it": {files("console/static/console.js", "saga/advance.go"), "test/operations/console=full test/faults/crash=some"},
		"a server that is a module":              {change{modules: []string{"github.com/truora/minidyn"}}, "store/dynamodb=short"},
		"a package that is gone":                 {files("consumer/gone/gone.go"), "consumer=not"},
		"another version of a module":            {change{modules: []string{"github.com/twmb/franz-go"}}, "consumer/kafka=full test/e2e=full consumer=not"},
		"how tests run":                          {files("Makefile"), "test/env=full store/mongodb=short test/e2e=short"},
		"a file that no rule knows":              {files("Dockerfile"), "test/env=full store/mongodb=full test/e2e=full"},
		"another version of Go reaches all":      {change{toolset: true}, "dedup=full test/e2e=full"},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			p := newPlan()
			p.addChange(treeOf(t), g, c.change)
			for want := range strings.FieldsSeq(c.want) {
				dir, form, _ := strings.Cut(want, "=")
				require.Contains(t, g, dir)
				require.Equal(t, form, p.form(dir), dir)
			}
		})
	}
}

func TestChanged_CompilesTheProgramsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	g, err := wholeGraph()
	require.NoError(t, err)
	for _, file := range []string{"service.go", "saga/advance.go", "store/redis/doc.go"} {
		p := newPlan()
		p.addChange(treeOf(t), g, change{files: []string{file}})
		require.Contains(t, p.choices, "test/compat/programs", file)
		require.Contains(t, p.choices["test/compat/programs"].tests, "TestPrograms_Compile", file)
	}
}

func TestChanged_TheLibrarysGoroutinesAreRaced(t *testing.T) {
	t.Parallel()
	g, err := wholeGraph()
	require.NoError(t, err)
	p := newPlan()
	p.addChange(treeOf(t), g, change{files: []string{"dedup/decide.go"}})
	for _, dir := range []string{"consumer", "outbox", "saga", "store/postgres", "test/service"} {
		require.True(t, p.choices[dir].raced, dir)
	}
}

func TestChanged_IsComparedWithWhatHasPassedOrWithTheRelease(t *testing.T) {
	t.Chdir(t.TempDir())
	git := func(words ...string) string {
		out, err := output(t.Context(), append([]string{"git", "-c", "user.name=a", "-c", "user.email=a@example.com"}, words...)...)
		require.NoError(t, err)
		return strings.TrimSpace(out)
	}
	write := func(file, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	}
	commit := func() string {
		git("add", ".")
		git("commit", "--allow-empty", "-m", "more")
		return git("rev-parse", "HEAD")
	}
	base := func(release string) string {
		unshown, err := readLeft()
		require.NoError(t, err)
		found, _ := baseOf(t.Context(), unshown.Commit, release)
		return found
	}
	git("init")
	write("old name.go", "package a\n")
	write("sub/go.mod", "go 1.26\nrequire (\n\texample.com/kept v1.0.0\n\texample.com/raised v1.0.0\n)\nrequire "+module+" v0.1.0\n")
	release := commit()
	passed := commit()
	require.Empty(t, base(""))
	write(passedFile, strings.Repeat("1", 40)+"\n")
	require.Equal(t, release, base(release), "the history lacks it")
	tried := commit()
	require.NoError(t, left{Commit: tried}.note(t.Context()))
	require.NoError(t, left{Commit: passed, Packages: []string{"dedup"}}.note(t.Context()))
	require.Equal(t, release, base(release), "no package has failed, or the tree was another")
	require.NoError(t, left{Commit: tried, Packages: []string{"dedup"}}.note(t.Context()))
	require.Equal(t, tried, base(release))
	require.NoError(t, notePassed(passed))
	require.Equal(t, passed, base(release))
	require.Empty(t, cleanCommit(t.Context()))
	require.Equal(t, commit(), cleanCommit(t.Context()))

	git("mv", "old name.go", "new.go")
	write("tools/go.mod", "go 1.27\nrequire example.com/tool v1.0.0\n")
	git("add", "tools")
	write("untracked.go", "package a\n")
	write("sub/go.mod", "go 1.26\nrequire (\n\texample.com/kept v1.0.0\n\texample.com/raised v1.1.0\n)\nrequire "+module+" v0.2.0\n")
	c, err := changeSince(t.Context(), passed)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{passedFile, "old name.go", "new.go", "untracked.go", "sub/go.mod", "tools/go.mod"}, c.files)
	require.Equal(t, []string{"example.com/raised", "example.com/raised"}, c.modules)
	require.False(t, c.toolset)
}

func TestChanged_RunsInFullWhatARunOfAllHasLeft(t *testing.T) {
	t.Parallel()
	tree, err := wholeTree()
	require.NoError(t, err)
	g, err := wholeGraph()
	require.NoError(t, err)
	p := newPlan()
	p.addLeft(tree, left{Seed: "17", Packages: []string{"dedup", "gone", "test/e2e"}})
	p.addChange(tree, g, change{files: []string{leftFile}})
	require.Equal(t, []string{"full", "full", "not"}, []string{p.form("dedup"), p.form("test/e2e"), p.form("consumer")})
	require.Equal(t, "17", p.seed)
}
