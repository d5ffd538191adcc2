package source

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// program follows handlers into the functions that they call, which may be in other packages.
type program struct {
	*syntax.Program
	find func(doctor.Finding) finder
	// joins is that of a [folder].
	joins bool
	seen  map[ast.Node]int
}

// claimsInTransaction reports whether node makes a consumer whose handlers have a transaction, or is a file that may.
func (f file) claimsInTransaction(node ast.Node) bool {
	_, isFile := node.(*ast.File)
	return isFile && f.hasService() || f.Called(node, oncebox+"/consumer") == "New"
}

// belowHandlers finds pools, locks and caches in all that handlers call.
func belowHandlers(read *syntax.Program, joins bool, find func(doctor.Finding) finder) {
	p := program{Program: read, find: find, joins: joins, seen: make(map[ast.Node]int)}
	for _, in := range read.Packages {
		for _, f := range in.Files {
			syntax.Each(f.File, func(node ast.Node) {
				for _, handler := range p.handlers(file{f}, node) {
					p.follow(handler)
				}
			})
		}
	}
}

// handlers returns the handlers that node declares, or gives to something that runs them.
func (p program) handlers(f file, node ast.Node) []syntax.Function {
	switch node := node.(type) {
	case *ast.CallExpr:
		var all []syntax.Function
		handlers, sure := f.given(node)
		for _, given := range handlers {
			all = append(all, p.Functions(syntax.Value{Expr: given})...)
		}
		return slices.DeleteFunc(all, func(one syntax.Function) bool { return !sure && !transactional(one.Node) })
	case *ast.CompositeLit: // a handler of package cqrs that is a type
		if made := (syntax.Value{Expr: node}); len(p.Method(made, "HandlerName")) > 0 {
			return p.Method(made, "Handle")
		}
	default:
		if len(f.handles(node)) > 0 {
			return []syntax.Function{{Node: node, In: &syntax.Frame{}}}
		}
	}
	return nil
}

// follow checks a function and those that it calls. It enters each a few times, since their arguments may differ.
func (p program) follow(function syntax.Function) {
	const most = 4
	if p.seen[function.Node]++; function.Body() == nil || p.seen[function.Node] > most {
		return
	}
	syntax.Each(function.Body(), func(node ast.Node) {
		p.findLocks(node, function)
		p.findCache(node, function)
		call, is := node.(*ast.CallExpr)
		if !is {
			return
		}
		called := p.Enter(call, function.In)
		for _, one := range called {
			p.follow(one)
		}
		if names := chain(call); len(called) == 0 && p.usesPool(call, function.In) {
			p.find(poolRule)(call, "%s, in a handler or a function that it calls", strings.Join(names[max(0, len(names)-2):], "."))
		}
	})
}

// usesPool reports whether a chain of calls reaches the database through something that can only be a pool.
func (p program) usesPool(whole *ast.CallExpr, in *syntax.Frame) bool {
	var methods []string
	call, ofPgx := ast.Expr(whole), len(whole.Args) > 0 && p.isContext(syntax.Value{Expr: whole.Args[0], In: in})
	for {
		switch part := call.(type) {
		case *ast.CallExpr:
			call = part.Fun
		case *ast.SelectorExpr:
			methods, call = slices.Insert(methods, 0, part.Sel.Name), part.X
			on := syntax.Value{Expr: call, In: in}
			if slices.ContainsFunc(clients, func(one client) bool { return one.reaches(methods, p.joins) && p.isPool(on, one, ofPgx) }) {
				return true
			}
		default:
			return false
		}
	}
}

var likeContext = regexp.MustCompile(`(?i)^(\w*ctx|[\w.]*context(\.\w+)?(\(.*\))?)$`)

// isContext tells Exec(ctx, …) of pgx from Exec(query) of database/sql. Both stores have a method Joined.
func (p program) isContext(of syntax.Value) bool {
	return slices.ContainsFunc(append(p.Origins(of), of), func(one syntax.Value) bool {
		from, _ := p.Kind(one.Expr)
		return from == "context" || likeContext.MatchString(types.ExprString(one.Expr))
	})
}

func (p program) isPool(of syntax.Value, by client, ofPgx bool) bool {
	declared := func(named ast.Expr) bool {
		from, name := p.Kind(named)
		return !by.either && from == by.module && name == by.kind
	}
	origins := p.Origins(of)
	return declared(of.Expr) || len(origins) > 0 && !slices.ContainsFunc(origins, func(one syntax.Value) bool {
		call, is := one.Expr.(*ast.CallExpr)
		if !is {
			return !declared(one.Expr)
		}
		if syntax.Method(call) == "Joined" && len(call.Args) == 0 && p.joins {
			return by.module != "database/sql" || ofPgx
		}
		from, name := p.Outside(call.Fun)
		return from != by.module || !slices.Contains(by.opens, name) || by.either && p.seen[p.Around(call)] > 0 // opened on the transaction
	})
}
