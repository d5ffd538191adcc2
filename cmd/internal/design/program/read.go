package program

import (
	"go/ast"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/doctor/source"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// Read extracts design facts from the Go files in folders, which are given as for [source.Scan]. If a file cannot be
// parsed, it returns an error along with the facts of the other files.
//
// If several programs have an action of the same name, each gets its folder as a prefix, as in "shop/payments".
func Read(folders ...string) (design.Facts, error) {
	var findings []doctor.Finding
	var failed error
	var scanning sync.WaitGroup
	scanning.Go(func() { findings, failed = source.Scan(folders...) })
	defer scanning.Wait()
	read, err := syntax.Load(folders...)
	if len(read.Packages) == 0 {
		return design.Facts{}, err
	}
	r := &reader{
		Program: read, programs: make(map[*syntax.Package]string), idle: make(map[*syntax.Package]bool), guards: make(map[guardID]*guard), visited: make(map[ast.Node]bool), done: make(map[*ast.CallExpr]ast.Node),
		processors: make(map[string][]*ast.CallExpr), added: make(map[ast.Node]*ast.CallExpr),
		txs: make(map[any]bool), contexts: make(map[any]bool), inside: make(map[step]bool), configured: make(map[ast.Expr]*guard),
	}
	r.findPrograms()
	r.findStore()
	r.findDescriptions()
	r.findGuards()
	r.findCovers()
	r.findWays()
	r.findHandlerTypes()
	r.serve()
	r.join()
	r.findConstraints(folders)
	r.findSurroundings()
	r.keepsData()
	r.facts.System = system(folders)
	scanning.Wait()
	if err == nil {
		err = failed // else it names the same files
	}
	for _, one := range findings {
		r.note(one)
	}
	return r.facts, err
}

// reader is what was found in a program so far.
type reader struct {
	*syntax.Program
	facts design.Facts
	// programs are the folders of the programs that packages belong to; none where several use one.
	programs map[*syntax.Package]string
	// idle are packages that no program here uses, though there are some.
	idle   map[*syntax.Package]bool
	guards map[guardID]*guard
	order  []*guard
	covers []cover
	ways   []way
	// processors are the calls of package cqrs by function, and added those by which a handler is given to one.
	processors map[string][]*ast.CallExpr
	added      map[ast.Node]*ast.CallExpr
	// configures are the calls of a service's Configure, and described the types that are given to Describe.
	configures []configuring
	described  []describedType
	// configured has the consumers of services by the stand-ins for their settings.
	configured map[ast.Expr]*guard
	// txs are the parameters in which services give handlers their transactions.
	txs map[any]bool
	// contexts are the parameters that carry a transaction of MongoDB.
	contexts map[any]bool
	inside   map[step]bool // see descend
	// done are the calls by which guards run something, with what they run.
	done map[*ast.CallExpr]ast.Node
	// steps are what leased consumers do for sagas.
	steps []performedStep
	// visited are the functions that something found here runs.
	visited  map[ast.Node]bool
	paying   *[2]bool // see pays
	ordering *bool    // see setsOrder
}

type performedStep struct {
	by guardID
	work
}

// each visits every node in the folders that were asked for.
func (r *reader) each(visit func(in *syntax.Package, node ast.Node)) {
	for _, one := range r.Packages {
		if !one.Asked {
			continue
		}
		for _, f := range one.Files {
			syntax.Each(f.File, func(node ast.Node) { visit(one, node) })
		}
	}
}

// step is a call whose arguments are being read for some purpose.
type step struct {
	purpose string
	call    ast.Node
}

// descend runs read, unless that is running for the same call already: in h = wrap(h), the call is its own argument.
func (r *reader) descend(into step, read func()) {
	if !r.inside[into] {
		r.inside[into] = true
		read()
		delete(r.inside, into)
	}
}

// at is where a node is.
func (r *reader) at(node ast.Node) document.Source {
	file, line := r.Place(node)
	return document.Source{By: document.Program, File: file, Line: line}
}

func fact[T any](is T, from ...document.Source) design.Fact[T] {
	return design.Fact[T]{Is: is, From: from}
}

// known is a fact that holds unless the program says something else.
func known[T any](is T, why string) design.Fact[T] {
	return design.Fact[T]{Is: is, Why: why, From: []document.Source{{By: document.Known}}}
}

// findPrograms finds out which program each package belongs to, and which belong to none.
func (r *reader) findPrograms() {
	byPath := make(map[string]*syntax.Package)
	for _, one := range r.Packages {
		if one.Name != "main" {
			byPath[one.Path] = one
		}
	}
	users := make(map[*syntax.Package]int)
	for _, program := range r.Packages {
		if program.Name != "main" {
			continue
		}
		used := map[*syntax.Package]bool{program: true}
		for next := []*syntax.Package{program}; len(next) > 0; next = next[1:] {
			for _, f := range next[0].Files {
				for _, from := range f.Imports {
					if one := byPath[from]; one != nil && !used[one] {
						used[one] = true
						next = append(next, one)
					}
				}
			}
		}
		for one := range used {
			if users[one]++; users[one] == 1 {
				r.programs[one] = program.Dir
			} else {
				delete(r.programs, one)
			}
		}
	}
	for _, one := range r.Packages {
		r.idle[one] = len(users) > 0 && users[one] == 0
	}
}

// dropUnused forgets guards that nothing uses, in packages that no program uses: they are written, as by
// oncebox design --code, but not built in. Nothing else in their packages counts either.
func (r *reader) dropUnused(used func(*guard) bool) {
	waiting := make(map[*syntax.Package]bool)
	r.order = slices.DeleteFunc(r.order, func(one *guard) bool {
		drop := r.idle[one.in] && !used(one)
		waiting[one.in] = waiting[one.in] || drop
		return drop
	})
	r.idle = waiting
}

var version = regexp.MustCompile(`^v\d+$`)

// system is what people would call a module that was read as a whole, by the end of its path: "Book shop" for
// "example.com/book-shop/v2".
func system(folders []string) design.Fact[string] {
	if len(folders) != 1 {
		return design.Fact[string]{}
	}
	root := filepath.Clean(strings.TrimSuffix(filepath.ToSlash(folders[0]), "..."))
	module, up := syntax.ModuleOf(root)
	if module == "" || up != "." {
		return design.Fact[string]{}
	}
	if version.MatchString(path.Base(module)) {
		module = path.Dir(module)
	}
	return known(design.Titled(path.Base(module)), "it is the name of its module")
}
