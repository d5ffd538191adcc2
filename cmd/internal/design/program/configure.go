package program

import (
	"go/ast"
	"go/token"
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// settingsOf returns a stand-in for the configuration of a service's consumer: what calls of Configure make of it.
func (r *reader) settingsOf(g *guard) syntax.Value {
	if g.settings == nil {
		g.settings, g.edits = new(ast.BadExpr), r.editsOf(g)
		r.configured[g.settings] = g
	}
	return syntax.Value{Expr: g.settings}
}

// edited is [reader.setting] for a consumer of a service. It notes a setting that may or may not apply.
func (r *reader) edited(g *guard, name string) (value syntax.Value, set, sure bool) {
	sure = true
	var doubted []design.Fact[string]
	for _, edit := range g.edits {
		if len(edit.functions) != 1 || edit.functions[0].Body() == nil {
			sure = false
			continue
		}
		if to, touched := r.assigned(edit.functions[0], name); touched {
			if value, set, sure = to, true, edit.sure && to.Expr != nil; sure {
				doubted = nil
			} else {
				doubted = append(doubted, fact(name, r.at(edit.call)))
			}
		}
	}
	for _, one := range doubted {
		if !slices.ContainsFunc(g.Doubted, func(known design.Fact[string]) bool { return known.Is == one.Is }) {
			g.Doubted = append(g.Doubted, one)
		}
	}
	return value, set, sure
}

// edit is a call of Configure that may apply to a consumer.
type edit struct {
	call      *ast.CallExpr
	functions []syntax.Function
	sure      bool // it applies whenever the consumer runs
}

// editsOf returns those of a service's consumer.
func (r *reader) editsOf(g *guard) (all []edit) {
	type addition struct {
		syntax.Way
		service syntax.Value
	}
	var additions []addition
	for _, call := range append([]*ast.CallExpr{g.made}, g.alsoBy...) {
		for _, way := range r.Ways(call) {
			additions = append(additions, addition{way, r.serviceOf(call, way.In)})
		}
	}
	for _, one := range r.configures {
		if one.program != g.program && one.program != "" && g.program != "" {
			continue
		}
		names, known := r.namesOf(one)
		named := known && len(names) == 0 || slices.Contains(names, g.Name)
		possible, sure := false, named
		for _, added := range additions {
			same, shown := r.Same(added.service, r.serviceOf(one.call, one.In))
			possible = possible || (same || !shown) && !added.Excludes(one.Way)
			sure = sure && same && added.Implies(one.Way)
		}
		if possible && (named || !known) {
			all = append(all, edit{one.call, r.Functions(syntax.Value{Expr: one.call.Args[0], In: one.In}), sure})
		}
	}
	return all
}

// serviceOf returns the service of one of its methods, or of a function of the root package.
func (r *reader) serviceOf(call *ast.CallExpr, in *syntax.Frame) syntax.Value {
	if from, _ := r.Outside(call.Fun); from == "" {
		return syntax.Value{Expr: call.Fun.(*ast.SelectorExpr).X, In: in}
	}
	return syntax.Value{Expr: call.Args[0], In: in}
}

// namesOf returns the consumers that a call of Configure names. known is false if only the running program knows them all.
func (r *reader) namesOf(of configuring) (names []string, known bool) {
	var given []syntax.Value
	for _, one := range of.call.Args[1:] {
		given = append(given, syntax.Value{Expr: one, In: of.In})
	}
	if of.call.Ellipsis.IsValid() {
		list, _ := r.made(given[0])
		if _, literal := list.Expr.(*ast.CompositeLit); !literal {
			return nil, false
		}
		given = r.Elements(list)
	}
	for _, one := range given {
		names = append(names, r.whole(one))
	}
	return names, !slices.Contains(names, "")
}

// assigned returns what a function assigns to a field of its first parameter. touched reports whether it may change the
// field at all; value is zero if that is not by a plain assignment.
func (r *reader) assigned(function syntax.Function, name string) (value syntax.Value, touched bool) {
	settings := r.Parameter(function, 0)
	syntax.Each(function.Body(), func(node ast.Node) {
		at, is := node.(ast.Expr)
		if _, named := node.(*ast.Ident); !is || !named || r.Identity(syntax.Value{Expr: at}) != settings {
			return
		}
		field := ""
		for field == "" || field == "Config" || field == "LeasedConfig" {
			selector, is := r.Above(at).(*ast.SelectorExpr)
			if !is { // all of the settings are replaced, or given away
				value, touched = syntax.Value{}, true
				return
			}
			at, field = selector, selector.Sel.Name
		}
		if field != name {
			return
		}
		value, touched = syntax.Value{}, true
		if set, is := r.Above(at).(*ast.AssignStmt); is && r.Above(set) == function.Body() && set.Tok == token.ASSIGN {
			if place := slices.Index(set.Lhs, at); place >= 0 && place < len(set.Rhs) {
				value = syntax.Value{Expr: set.Rhs[place], In: function.In}
			}
		}
	})
	return value, touched
}

// configuring is one way to a call of Configure, with the folder of its program.
type configuring struct {
	syntax.Way
	call    *ast.CallExpr
	program string
}

// findDescriptions looks for the settings of services' consumers, and the descriptions of their types.
func (r *reader) findDescriptions() {
	r.each(func(in *syntax.Package, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || len(call.Args) == 0 {
			return
		}
		switch r.ofService(call, "Configure", "Describe") {
		case "Configure":
			for _, way := range r.Ways(call) {
				r.configures = append(r.configures, configuring{way, call, r.programs[in]})
			}
		case "Describe":
			r.describe(syntax.Value{Expr: call.Args[len(call.Args)-1]})
		}
	})
}
