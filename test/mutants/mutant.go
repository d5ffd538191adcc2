package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
)

// mutant replaces an expression, a statement or a branch.
type mutant struct {
	file     *file
	from, to int
	after    string
	// node is what is replaced, or nil if the mutant removes something.
	node ast.Node
	// key names the function and the changed text, so it outlasts changes elsewhere.
	key string
}

func (m *mutant) before() string { return m.file.text[m.from:m.to] }

func (m *mutant) name() string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(m.key))) }

// find returns all mutants of the subjects, also those that don't compile.
func find(ctx context.Context, folder string) (all []*mutant, err error) {
	packages, err := load(ctx, slices.Sorted(maps.Keys(subjects)))
	if err != nil {
		return nil, err
	}
	kinds, err := askGremlins(ctx, folder, packages)
	if err != nil {
		return nil, err
	}
	for _, p := range packages {
		all = append(all, p.mutants(kinds)...)
	}
	return all, nil
}

// mutants returns those that Gremlins has found, and the removals, which it lacks.
func (p *pkg) mutants(kinds map[place][]string) (all []*mutant) {
	seen := make(map[string]int)
	for _, f := range p.files {
		for _, declaration := range f.tree.Decls {
			ast.PreorderStack(declaration, nil, func(node ast.Node, parents []ast.Node) bool {
				if constants, ok := node.(*ast.GenDecl); ok && constants.Tok == token.CONST {
					return false // nothing can switch a constant
				}
				for _, m := range append(f.swapped(node, parents, kinds), f.removed(node, parents)...) {
					change := "remove " + brief(m.before())
					if m.node != nil {
						change = brief(m.before()) + " => " + brief(m.after)
					}
					m.key = fmt.Sprintf("%s %s: %s", p.dir, nameOf(declaration), change)
					if seen[m.key]++; seen[m.key] > 1 {
						m.key += fmt.Sprint(" #", seen[m.key])
					}
					all = append(all, m)
				}
				return true
			})
		}
	}
	return all
}

// swapped returns the mutants of a node's operator.
func (f *file) swapped(node ast.Node, parents []ast.Node, kinds map[place][]string) (all []*mutant) {
	var operator token.Token
	var pos token.Pos
	switch n := node.(type) {
	case *ast.BinaryExpr:
		operator, pos = n.Op, n.OpPos
	case *ast.UnaryExpr:
		operator, pos = n.Op, n.OpPos
	case *ast.AssignStmt:
		operator, pos = n.Tok, n.TokPos
	case *ast.IncDecStmt:
		operator, pos = n.Tok, n.TokPos
	case *ast.BranchStmt:
		operator, pos = n.Tok, n.TokPos
	default:
		return nil
	}
	// Another operator may bind differently, so the whole expression is replaced.
	for _, parent := range slices.Backward(parents) {
		if _, binary := parent.(*ast.BinaryExpr); !binary {
			break
		}
		node = parent
	}
	at := f.pkg.set.Position(pos)
	for _, kind := range slices.Sorted(slices.Values(kinds[place{f.path, at.Line, at.Column}])) {
		if other := swaps[kind][operator.String()]; other != "" {
			from, to := f.offset(node.Pos()), f.offset(node.End())
			after := f.text[from:at.Offset] + other + f.text[at.Offset+len(operator.String()):to]
			all = append(all, &mutant{file: f, from: from, to: to, after: after, node: node})
		}
	}
	return all
}

// removed returns the mutants that remove a simple statement of a block, or the whole block if it is a branch.
func (f *file) removed(node ast.Node, parents []ast.Node) (all []*mutant) {
	var statements []ast.Stmt
	branch := true
	switch n := node.(type) {
	case *ast.BlockStmt:
		_, branch = parents[len(parents)-1].(*ast.IfStmt)
		statements = n.List
	case *ast.CaseClause:
		statements = n.Body
	case *ast.CommClause:
		statements = n.Body
	}
	remove := func(first, last ast.Stmt) {
		all = append(all, &mutant{file: f, from: f.offset(first.Pos()), to: f.offset(last.End())})
	}
	if branch && (len(statements) > 1 || len(statements) == 1 && !simple(statements[0])) {
		remove(statements[0], statements[len(statements)-1])
	}
	for _, statement := range statements {
		if simple(statement) {
			remove(statement, statement)
		}
	}
	return all
}

// simple reports whether a statement has no branches and declares nothing.
func simple(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.ExprStmt, *ast.IncDecStmt, *ast.SendStmt, *ast.GoStmt, *ast.DeferStmt, *ast.ReturnStmt, *ast.BranchStmt:
		return true
	}
	return false
}

func nameOf(declaration ast.Decl) string {
	function, ok := declaration.(*ast.FuncDecl)
	switch {
	case !ok:
		return "var"
	case function.Recv == nil:
		return function.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*") + "." + function.Name.Name
}

// brief returns the beginning of some code, in one line.
func brief(code string) string {
	return strings.TrimSpace(fmt.Sprintf("%.120s", strings.Join(strings.Fields(code), " ")))
}

// draw returns a uniform sample of the mutants that compile. If any names, files or folders are wanted, it draws only from those.
// The order depends only on the seed and each key, so a change of the product leaves most of a sample as it was.
func draw(all []*mutant, wanted []string, seed uint64, size int) (sample []*mutant, err error) {
	lots := make(map[*mutant]string)
	for _, want := range wanted {
		if !slices.ContainsFunc(all, func(m *mutant) bool { return m.is(want) }) {
			return nil, fmt.Errorf("%q is no mutant, and has none", want)
		}
	}
	for _, m := range all {
		if len(wanted) == 0 || slices.ContainsFunc(wanted, m.is) {
			lots[m] = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, seed, " ", m.key)))
		}
	}
	for _, m := range slices.SortedFunc(maps.Keys(lots), func(a, b *mutant) int { return cmp.Compare(lots[a], lots[b]) }) {
		if len(sample) < size && m.compiles() {
			sample = append(sample, m)
		}
	}
	return sample, nil
}

func (m *mutant) is(wanted string) bool {
	return wanted == m.name() || wanted == m.file.path || wanted == m.file.pkg.dir
}
