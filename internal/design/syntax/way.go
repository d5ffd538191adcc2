package syntax

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// Way is one chain of calls by which the program gets to a node.
type Way struct {
	// In binds the parameters on the way. A variadic one is a list, see [Program.Elements].
	In *Frame
	// turns has the arm that the way takes at each if, switch or select. For an if that it passes by, that is nil.
	turns map[ast.Node]ast.Node
}

// Implies reports whether the program goes the other way whenever it goes this one.
func (w Way) Implies(other Way) bool {
	for fork, arm := range other.turns {
		if own, has := w.turns[fork]; !has || own != arm {
			return false
		}
	}
	return true
}

// Excludes reports whether the two ways take different arms of a fork.
func (w Way) Excludes(other Way) bool {
	for fork, arm := range other.turns {
		if own, has := w.turns[fork]; has && own != arm {
			return true
		}
	}
	return false
}

// longestWay bounds the calls of a way, and so ends a recursion.
const longestWay = 8

// Ways returns the ways to a node: at least one, and at most a few hundred. Each begins in a function without known callers.
func (p *Program) Ways(to ast.Node) []Way { return p.ways(to, 0) }

func (p *Program) ways(to ast.Node, length int) (all []Way) {
	function := p.Around(to)
	calls := p.callers(function)
	if _, literal := function.(*ast.FuncLit); literal && len(calls) == 0 {
		all = p.ways(function, length)
	}
	for _, call := range calls {
		if length == longestWay || len(all) >= most {
			break
		}
		for _, caller := range p.ways(call, length+1) {
			all = append(all, Way{p.frameOf(function, call, caller.In), caller.turns})
		}
	}
	if len(all) == 0 {
		all = []Way{{&Frame{}, make(map[ast.Node]ast.Node)}}
	}
	for _, one := range all {
		for at := to; at != function && at != nil; at = p.parents[at] {
			p.noteTurn(one.turns, at)
		}
	}
	return all
}

func (p *Program) frameOf(function ast.Node, call *ast.CallExpr, caller *Frame) *Frame {
	made := &Frame{bound: make(map[types.Object]Value), up: caller, call: call, caller: caller}
	if _, declared := function.(*ast.FuncDecl); declared {
		made.up = caller.root()
	}
	p.bind(made.bound, function, call, caller)
	parameters := kindOf(function).Params
	if fixed := parameters.NumFields() - 1; fixed >= 0 && fixed <= len(call.Args) && !call.Ellipsis.IsValid() {
		last := parameters.List[len(parameters.List)-1]
		if _, variadic := last.Type.(*ast.Ellipsis); variadic && len(last.Names) == 1 {
			made.bound[p.info.Defs[last.Names[0]]] = Value{Expr: &ast.CompositeLit{Lbrace: call.Lparen, Elts: call.Args[fixed:], Rbrace: call.Rparen}, In: caller}
		}
	}
	return made
}

// noteTurn notes what must be decided for the program to get from a node's parent to the node.
func (p *Program) noteTurn(turns map[ast.Node]ast.Node, at ast.Node) {
	var beside []ast.Stmt
	switch parent := p.parents[at].(type) {
	case *ast.IfStmt:
		switch at {
		case parent.Body:
			turns[parent] = at
		case parent.Else:
			turns[parent] = nil
		}
	case *ast.CaseClause:
		turns[p.parents[parent]], beside = parent, parent.Body
	case *ast.CommClause:
		turns[p.parents[parent]], beside = parent, parent.Body
	case *ast.BlockStmt:
		beside = parent.List
	}
	for _, earlier := range beside {
		if fork, is := earlier.(*ast.IfStmt); is && earlier.End() <= at.Pos() && leaves(fork.Body) && !checksError(fork.Cond) {
			turns[fork] = nil
		}
	}
}

func leaves(block *ast.BlockStmt) bool {
	return slices.ContainsFunc(block.List, func(one ast.Stmt) bool {
		_, returns := one.(*ast.ReturnStmt)
		_, branches := one.(*ast.BranchStmt)
		return returns || branches
	})
}

// checksError recognises err != nil. A program that fails while it is set up does not run.
func checksError(condition ast.Expr) bool {
	compared, is := condition.(*ast.BinaryExpr)
	if !is || compared.Op != token.NEQ {
		return false
	}
	name, is := compared.X.(*ast.Ident)
	return is && strings.Contains(strings.ToLower(name.Name), "err")
}

// Same reports whether two values are one object. sure is false if the program does not show that. Unlike [Program.Identity], it tells
// apart what a function makes for different callers.
func (p *Program) Same(a, b Value) (same, sure bool) {
	first, second := p.Origins(a), p.Origins(b)
	if len(first) != 1 || len(second) != 1 {
		return false, false
	}
	a, b = first[0], second[0]
	_, madeA := a.Expr.(*ast.CallExpr)
	_, madeB := b.Expr.(*ast.CallExpr)
	switch same = p.Identity(a) == p.Identity(b); {
	case !madeA || !madeB:
		return same, same
	case !same || len(p.Ways(a.Expr)) == 1:
		return same, true
	}
	x, y := a.In, b.In
	for ; x.call != nil && y.call != nil; x, y = x.caller, y.caller {
		if x.call != y.call {
			return false, true
		}
	}
	same = x.call == y.call && x != a.In
	return same, same
}
