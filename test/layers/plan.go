package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/env/programs"
)

// plan is what runs.
type plan struct {
	tags    string
	seed    string             // of random tests; empty for their own
	notes   []string           // about the whole
	choices map[string]*choice // by the folder of a package
}

// choice is what runs of one package.
type choice struct {
	tests  []string
	of     int  // how many it has
	full   bool // it runs without -short
	raced  bool
	layers []*layer // whose servers it needs
	why    string
}

func newPlan() *plan { return &plan{tags: allTags, choices: make(map[string]*choice)} }

// quick is the plan of `make test`.
const quick = "quick"

// planOf returns the plan that a make target names.
func planOf(ctx context.Context, name, release string) (*plan, error) {
	p := newPlan()
	if name == quick {
		p.tags = coreTags
	}
	tree, err := readTree(".", p.tags)
	if err != nil {
		return nil, err
	}
	for dir := range tree {
		if homeOf(dir) == nil {
			return nil, fmt.Errorf("package %s is in no layer: add it in test/layers/layers.go", dir)
		}
	}
	switch i := slices.Index(layerNames(), name); {
	case name == quick:
		p.addCore(tree)
	case name == "changed":
		return p, p.addChanged(ctx, tree, release)
	case name == "all" || name == "race":
		p.addEveryLayer(tree, true, name)
		maps.DeleteFunc(p.choices, func(_ string, c *choice) bool { return name == "race" && !c.raced })
	case i >= 0:
		p.addLayer(tree, layers[i], true, name)
	default:
		return nil, fmt.Errorf("there is no layer %q. There are %s; and all, race and changed", name, strings.Join(layerNames(), ", "))
	}
	return p, nil
}

// addCore adds the core's own packages and what it borrows, in short form and without the race detector.
func (p *plan) addCore(tree tree) {
	for dir, pkg := range tree {
		if tests := pkg.inCore(); len(tests) > 0 {
			p.add(pkg, core, tests, false, core.name)
			p.choices[dir].raced = false
		}
	}
}

func (p *plan) addEveryLayer(tree tree, full bool, why string) {
	for _, l := range layers {
		p.addLayer(tree, l, full, why)
	}
}

func (p *plan) addLayer(tree tree, l *layer, full bool, why string) {
	for _, pkg := range tree {
		tests := pkg.tests
		if !full {
			tests = pkg.short()
		}
		p.add(pkg, l, slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return layerOf(pkg.dir, test) != l }), full, why)
	}
}

// addTests adds tests of a package, each with its own layer.
func (p *plan) addTests(pkg *pkg, tests []string, full bool, why string) {
	for _, test := range tests {
		p.add(pkg, layerOf(pkg.dir, test), []string{test}, full, why)
	}
}

// add keeps the first reason for a package, so callers add the strongest first.
func (p *plan) add(pkg *pkg, l *layer, tests []string, full bool, why string) {
	if len(tests) == 0 {
		return
	}
	c := p.choices[pkg.dir]
	if c == nil {
		c = &choice{of: len(pkg.tests), raced: matchesAny(raced, pkg.dir), why: why}
		p.choices[pkg.dir] = c
	}
	c.tests, c.full = append(c.tests, tests...), c.full || full
	slices.Sort(c.tests)
	c.tests = slices.Compact(c.tests)
	if !slices.Contains(c.layers, l) {
		c.layers = append(c.layers, l)
	}
}

// short returns the tests of the package's short form.
func (pkg *pkg) short() []string {
	if pattern, listed := shortForms[pkg.dir]; listed {
		return named(pattern, pkg.tests...)
	}
	return pkg.tests
}

// inCore returns the tests of the package that `make test` runs.
func (pkg *pkg) inCore() []string {
	if homeOf(pkg.dir) == core {
		return pkg.tests
	}
	return named(borrowed[pkg.dir], pkg.tests...)
}

// servers returns the flags of test/env that the plan needs.
func (p *plan) servers() (flags []string) {
	for _, c := range p.choices {
		for _, l := range c.layers {
			for server := range strings.FieldsSeq(l.servers) {
				flags = append(flags, "-"+server)
			}
		}
	}
	slices.Sort(flags)
	return slices.Compact(flags)
}

// missing names all programs that the plan needs and the machine lacks.
func (p *plan) missing() error {
	var needed []programs.Program
	for _, dir := range slices.Sorted(maps.Keys(p.choices)) {
		if p.choices[dir].raced {
			needed = append(needed, programs.Compiler)
		}
		for _, l := range p.choices[dir].layers {
			needed = append(needed, l.programs...)
		}
	}
	return programs.Missing(needed...)
}

// print says what runs, and why.
func (p *plan) print(out io.Writer) {
	for _, note := range p.notes {
		fmt.Fprintln(out, "test:", note)
	}
	byReason := make(map[string][]string)
	for _, dir := range slices.Sorted(maps.Keys(p.choices)) {
		c, form := p.choices[dir], "short"
		if c.full {
			form = "in full"
		}
		if len(c.tests) < c.of {
			dir += fmt.Sprintf(" (%d of %d)", len(c.tests), c.of)
		}
		if c.raced {
			form += ", raced"
		}
		byReason[c.why+": "+form] = append(byReason[c.why+": "+form], dir)
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		fmt.Fprintf(out, "test: %s\n        %s\n", reason, strings.Join(byReason[reason], ", "))
	}
	if servers := p.servers(); len(servers) > 0 {
		fmt.Fprintln(out, "test: servers:", strings.Join(servers, " "))
	}
}
