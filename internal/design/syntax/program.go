package syntax

import (
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
)

// Program is a set of packages with their names resolved. Packages of other modules are known only by path, so they
// need not be present.
type Program struct {
	Positions *token.FileSet
	// Packages are those of the folders that were asked for, and those of the same modules that they import.
	Packages []*Package
	info     *types.Info
	index
	modules       []string
	asked         types.Object // see Vary
	nested, steps int          // see Origins
}

// Package is a package of a [Program].
type Package struct {
	Path, Name, Dir string
	Files           []File
	// Asked says that it is in one of the folders that were asked for.
	Asked bool
	types *types.Package
}

// Load reads the packages in folders, given as for [Expand]. It returns parse errors along with the rest of the
// program, and ignores compile errors.
func Load(folders ...string) (*Program, error) {
	l := &loader{
		program: &Program{Positions: token.NewFileSet(), info: &types.Info{
			Types: make(map[ast.Expr]types.TypeAndValue), Defs: make(map[*ast.Ident]types.Object),
			Uses: make(map[*ast.Ident]types.Object), Selections: make(map[*ast.SelectorExpr]*types.Selection),
		}},
		modules: make(map[string]string), read: make(map[string][]*Package),
	}
	var dirs []string
	for _, name := range folders {
		found, err := Expand(name)
		if err != nil {
			return l.program, fmt.Errorf("read source: %w", err)
		}
		dirs = append(dirs, found...)
	}
	slices.Sort(dirs)
	dirs = slices.Compact(dirs)
	for _, dir := range dirs {
		l.findModule(dir)
	}
	for _, dir := range dirs {
		for _, one := range l.parse(dir) {
			one.Asked = true
		}
	}
	for _, dir := range dirs {
		for _, one := range l.parse(dir) {
			l.check(one)
		}
	}
	l.program.modules = slices.Collect(maps.Keys(l.modules))
	l.program.index = l.program.enter()
	if err := errors.Join(l.failed...); err != nil {
		return l.program, fmt.Errorf("read source: %w", err)
	}
	return l.program, nil
}

// Place is the file and line of a node.
func (p *Program) Place(node ast.Node) (file string, line int) {
	place := p.Positions.Position(node.Pos())
	return filepath.ToSlash(place.Filename), place.Line
}

// Above returns the parent of a node, or nil for a file.
func (p *Program) Above(node ast.Node) ast.Node { return p.parents[node] }

// Around returns the function or function literal that encloses a node, or nil.
func (p *Program) Around(node ast.Node) ast.Node {
	for at := p.parents[node]; at != nil; at = p.parents[at] {
		switch at.(type) {
		case *ast.FuncDecl, *ast.FuncLit:
			return at
		}
	}
	return nil
}

// Type returns an expression's type, if it is predeclared or declared in the program.
func (p *Program) Type(of ast.Expr) types.Type { return p.info.Types[of].Type }

// Kind returns the package and the name of the type of another module that a variable or field was
// declared with, also behind a pointer or an alias.
func (p *Program) Kind(of ast.Expr) (from, name string) {
	const mostAliases = 4
	for range mostAliases {
		of = p.kinds[p.object(of)]
		if pointer, is := of.(*ast.StarExpr); is {
			of = pointer.X
		}
		if from, name = p.Outside(of); from != "" || p.object(of) == nil {
			break
		}
	}
	return from, name
}

// Identity returns a key that is equal for values created in the same place, or with the same name.
func (p *Program) Identity(of Value) any {
	if named := p.object(of.Expr); named != nil {
		return named
	}
	return of.Expr
}

// Own reports whether a package is of the modules that were read.
func (p *Program) Own(from string) bool {
	return slices.ContainsFunc(p.modules, func(module string) bool { return Within(from, module) && !slices.Contains(apart, module) })
}
