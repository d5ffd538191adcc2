package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

// passedFile names, in its last line, a commit that has passed `make test/all`.
const passedFile = ".ci/passed"

func notePassed(commit string) error {
	fmt.Printf("test: %s now names this commit; commit that file, and CI tests what changes from here on\n", passedFile)
	if err := os.RemoveAll(leftFile); err != nil {
		return err
	}
	return os.WriteFile(passedFile, []byte("# This commit has passed `make test/all`, which writes this file. CI tests what has changed since.\n"+commit+"\n"), 0o644)
}

// output runs a command, and returns what it prints.
func output(ctx context.Context, words ...string) (string, error) {
	var said bytes.Buffer
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	command.Stderr = &said
	out, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", words[0], words[1], err, &said)
	}
	return string(out), nil
}

// cleanCommit returns the commit that the tree is, or "" if the tree differs from it.
func cleanCommit(ctx context.Context) string {
	if changes, err := output(ctx, "git", "status", "--porcelain"); err != nil || changes != "" {
		return ""
	}
	commit, _ := output(ctx, "git", "rev-parse", "HEAD") // empty after an error
	return strings.TrimSpace(commit)
}

// change is how the tree differs from a commit.
type change struct {
	files   []string
	modules []string // the other projects' modules whose lines in a go.mod differ
	toolset bool     // a go.mod asks for another Go
}

// baseOf returns the commit to compare with, and what it is. There is none if the history lacks all three.
func baseOf(ctx context.Context, tried, release string) (commit, is string) {
	text, _ := os.ReadFile(passedFile) // the release is next
	words := append([]string{""}, strings.Fields(string(text))...)
	for _, base := range [][2]string{{tried, "has passed make test/all but for what " + leftFile + " lists"}, {words[len(words)-1], "has passed make test/all"}, {release, "is the last release"}} {
		if _, err := output(ctx, "git", "rev-parse", "--verify", "--end-of-options", base[0]+"^{commit}"); err == nil {
			return base[0], base[1]
		}
	}
	return "", ""
}

var (
	moduleLine = regexp.MustCompile(`(?m)^[-+]\s*(?:require |replace )?(\w[\w.-]*\.\w+/\S+) `)
	goLine     = regexp.MustCompile(`(?m)^[-+](go|toolchain|godebug) `)
)

// changeSince includes what is not committed.
func changeSince(ctx context.Context, base string) (c change, err error) {
	tracked, err1 := output(ctx, "git", "diff", "--name-only", "--no-renames", "-z", base, "--")
	others, err2 := output(ctx, "git", "ls-files", "--others", "--exclude-standard", "-z")
	required, err3 := output(ctx, "git", "diff", "--no-color", "--no-ext-diff", "-U0", base, "--", "*go.mod", ":!tools/go.mod") // no test links the tools' modules
	c.files, c.toolset = strings.FieldsFunc(tracked+others, func(r rune) bool { return r == 0 }), goLine.MatchString(required)
	for _, line := range moduleLine.FindAllStringSubmatch(required, -1) {
		if !within(line[1], module) {
			c.modules = append(c.modules, line[1])
		}
	}
	return c, errors.Join(err1, err2, err3)
}

// graph has what the Go command knows of the packages, by folder.
type graph map[string]*links

// links are what one package is built from: folders of the repository, and other modules.
type links struct {
	imports, testImports []string // both direct and indirect
	embedded             []string // files
}

func readGraph(ctx context.Context, tree tree) (graph, error) {
	list := []string{"go", "list", "-e", "-deps", "-test", "-tags", allTags, "-json=ImportPath,Module,Deps,EmbedFiles"}
	for dir := range tree {
		list = append(list, "./"+dir)
	}
	listed, err := output(ctx, list...)
	if err != nil {
		return nil, err
	}
	g, sources := make(graph), make(map[string]string) // a folder or a module, by import path
	for dir := range tree {
		g[dir] = new(links)
	}
	for packages := json.NewDecoder(strings.NewReader(listed)); ; { // each comes after those that it imports
		var one struct {
			ImportPath       string
			Module           struct{ Path string }
			Deps, EmbedFiles []string
		}
		if err := packages.Decode(&one); errors.Is(err, io.EOF) {
			return g, nil
		} else if err != nil {
			return nil, err
		}
		name, _, variant := strings.Cut(one.ImportPath, " ")
		name, isTest := strings.CutSuffix(name, ".test")
		if !within(name, module) {
			sources[one.ImportPath] = one.Module.Path
			continue
		}
		dir := path.Join(".", strings.TrimPrefix(name, module))
		if sources[one.ImportPath] = dir; variant || g[dir] == nil {
			continue
		}
		imports := &g[dir].imports
		if isTest {
			imports = &g[dir].testImports
		}
		for _, imported := range one.Deps {
			*imports = append(*imports, sources[imported])
		}
		for _, file := range one.EmbedFiles {
			g[dir].embedded = append(g[dir].embedded, path.Join(dir, file))
		}
	}
}

// addChanged adds what the changes since the base can affect, or every layer if it can't tell.
func (p *plan) addChanged(ctx context.Context, tree tree, release string) error {
	unshown, err := readLeft()
	if err != nil {
		return fmt.Errorf("%s: %w", leftFile, err)
	}
	p.addLeft(tree, unshown)
	base, is := baseOf(ctx, unshown.Commit, release)
	if base == "" {
		p.addEveryLayer(tree, true, "the history has no commit to compare with")
		return nil
	}
	c, err := changeSince(ctx, base)
	if err != nil {
		return err
	}
	g, err := readGraph(ctx, tree)
	if err != nil {
		return err
	}
	p.notes = append(p.notes, fmt.Sprintf("files that differ from %.8s, which %s: %d", base, is, len(c.files)))
	p.addChange(tree, g, c)
	return nil
}

// sorted is a change by what its files are to the tests.
type sorted struct {
	code      []string // packages whose importers are affected
	tests     []string // packages of which only tests or their data have changed
	machinery []string // files and modules that say how tests run
	unknown   []string
}

func sortFiles(tree tree, g graph, files []string) (s sorted) {
	for _, file := range files {
		owner := path.Dir(file)
		for tree[owner] == nil && owner != "." {
			owner = path.Dir(owner)
		}
		inTestdata := strings.Contains("/"+file, "/testdata/")
		switch {
		case file == passedFile, file == leftFile:
		case matchesAny(machinery, file):
			s.machinery = append(s.machinery, file)
		case tree[owner] != nil && slices.Contains(g[owner].embedded, file):
			s.code = append(s.code, owner)
		case !inTestdata && (inert.MatchString(file) || slices.ContainsFunc(outside, func(dir string) bool { return within(file, dir) })):
		case path.Ext(file) == ".go" && !inTestdata && owner != path.Dir(file): // its package is gone, so its importers have changed
		case inTestdata || strings.HasSuffix(file, "_test.go"):
			s.tests = append(s.tests, owner)
		case path.Ext(file) == ".go" || owner != ".": // also a file that was embedded, and is gone
			s.code = append(s.code, owner)
		default:
			s.unknown = append(s.unknown, file)
		}
	}
	return s
}

// addChange adds the strongest reasons first.
func (p *plan) addChange(tree tree, g graph, c change) {
	s := sortFiles(tree, g, c.files)
	if c.toolset {
		s.unknown = append(s.unknown, "the version of Go")
	}
	for _, changed := range c.modules {
		if slices.Contains(g["test/env"].imports, changed) { // it may be a server
			s.machinery = append(s.machinery, changed)
		}
	}
	if len(s.unknown) > 0 {
		p.addEveryLayer(tree, true, "no rule knows what depends on "+s.unknown[0])
		return
	}
	for _, dir := range slices.Concat(s.code, s.tests) {
		p.addTests(tree[dir], tree[dir].tests, true, "changed")
	}
	for _, l := range layers {
		if i := slices.IndexFunc(s.code, func(dir string) bool { return matchesAny(l.subjects, dir) }); i >= 0 {
			p.addLayer(tree, l, true, fmt.Sprintf("the layer %s is about %s", l.name, s.code[i]))
		}
	}
	for _, subjects := range slices.Sorted(maps.Keys(writtenFor)) {
		changed := slices.Concat(s.code, c.files)
		if i := slices.IndexFunc(changed, func(one string) bool { return matchesAny(subjects, one) }); i >= 0 {
			for dir, tests := range writtenFor[subjects] {
				p.addTests(tree[dir], named(tests, tree[dir].tests...), true, "written for "+changed[i])
			}
		}
	}
	p.addLayer(tree, repo, true, "always")
	for _, dir := range slices.Sorted(maps.Keys(tree)) {
		p.addDependent(tree[dir], g, c, s.code)
	}
	if len(s.machinery) > 0 {
		p.addLayer(tree, tools, true, s.machinery[0]+" says how tests run")
		p.addEveryLayer(tree, false, s.machinery[0]+" says how tests run")
	}
	p.notes = append(p.notes, "packages of the core that need neither their full form nor the race detector are left to make test")
	maps.DeleteFunc(p.choices, func(dir string, c *choice) bool { return homeOf(dir) == core && !c.full && !c.raced })
}

// addDependent adds the tests of a package that depend on something that has changed elsewhere.
func (p *plan) addDependent(pkg *pkg, g graph, c change, code []string) {
	first := func(changed, imports []string) string {
		if i := slices.IndexFunc(changed, func(one string) bool { return slices.Contains(imports, one) }); i >= 0 {
			return changed[i]
		}
		return ""
	}
	imports := slices.Clone(g[pkg.dir].testImports)
	inputs := pkg.inputs()
	for _, input := range slices.Sorted(maps.Keys(inputs)) {
		if i := slices.IndexFunc(c.files, func(file string) bool {
			return within(file, input) && (input == file || !strings.HasSuffix(file, "_test.go"))
		}); i >= 0 {
			p.addTests(pkg, inputs[input], true, "reads or builds "+c.files[i])
		}
		for dir, program := range g {
			if within(dir, input) {
				imports = append(imports, program.imports...)
			}
		}
	}
	if changed := first(c.modules, imports); changed != "" {
		p.addTests(pkg, pkg.tests, true, "imports another version of "+changed)
	}
	if changed := first(code, imports); changed != "" {
		p.addTests(pkg, pkg.short(), false, "imports "+changed)
	}
}
