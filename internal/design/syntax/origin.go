package syntax

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// Origins returns the expressions that a value may come from: constants, literals, functions, and calls into other
// modules. A name that cannot be resolved is returned as it is.
func (p *Program) Origins(of Value) []Value {
	t := tracer{Program: p, seen: make(map[visit]bool)}
	if of.In == nil {
		of.In = &Frame{}
	}
	defer p.deeper()()
	t.follow(of)
	return t.found
}

// trace is Origins, with the variables that the value has been in.
func (p *Program) trace(of Value) ([]Value, []Value) {
	t := tracer{Program: p, seen: make(map[visit]bool), in: new([]Value)}
	defer p.deeper()()
	t.follow(of)
	return t.found, *t.in
}

// farthest bounds the steps for tracing one value, and deepestLook the nesting of traces.
const farthest, deepestLook = 3000, 16

// deeper begins a look at a value, which may be within another.
func (p *Program) deeper() (end func()) {
	if p.nested == 0 {
		p.steps = 0
	}
	p.nested++
	return func() { p.nested-- }
}

type tracer struct {
	*Program
	found []Value
	seen  map[visit]bool
	in    *[]Value // collects the variables passed through, if not nil
}

type visit struct {
	node   any
	in     *Frame
	result int
}

func (t *tracer) follow(v Value) {
	at := visit{v.Expr, v.In, v.Result}
	if v.Expr == nil || t.seen[at] {
		return
	}
	t.seen[at] = true
	if t.steps++; t.steps > farthest || t.nested > deepestLook {
		t.found = append(t.found, v) // whatever it is
		return
	}
	if t.info.Types[v.Expr].Value != nil {
		t.found = append(t.found, v)
		return
	}
	to := func(expr ast.Expr) { t.follow(Value{Expr: expr, In: v.In}) }
	switch e := v.Expr.(type) {
	case *ast.ParenExpr:
		to(e.X)
	case *ast.StarExpr:
		to(e.X)
	case *ast.TypeAssertExpr:
		to(e.X)
	case *ast.UnaryExpr:
		if e.Op != token.AND {
			t.found = append(t.found, v)
			return
		}
		to(e.X)
	case *ast.Ident:
		t.name(v, t.object(e))
	case *ast.SelectorExpr:
		t.selector(v, e)
	case *ast.IndexExpr:
		if t.isFunction(e.X) {
			to(e.X)
			return
		}
		elements := t.elements(Value{Expr: e.X, In: v.In})
		for _, one := range elements {
			t.follow(one.value)
		}
		if len(elements) == 0 {
			t.found = append(t.found, v)
		}
	case *ast.CallExpr:
		t.call(v, e)
	default:
		t.found = append(t.found, v)
	}
}

func (t *tracer) isFunction(named ast.Expr) bool {
	if _, is := t.object(named).(*types.Func); is {
		return true
	}
	from, _ := t.Outside(named)
	return from != ""
}

func (t *tracer) name(v Value, named types.Object) {
	variable, is := named.(*types.Var)
	if !is {
		t.found = append(t.found, v)
		return
	}
	if t.in != nil {
		*t.in = append(*t.in, v)
	}
	if bound, is := v.In.find(variable); is {
		t.follow(bound)
		if t.set(v, variable); t.loose[variable] {
			t.found = append(t.found, v)
		}
		return
	}
	before := len(t.found)
	if loop := t.ranges[variable]; loop != nil {
		elements := t.elements(Value{Expr: loop.X, In: v.In})
		t.ask(variable, len(elements))
		for _, one := range elements {
			if loop.Key != nil && t.object(loop.Key) == named {
				t.follow(one.key)
			} else {
				t.follow(one.value)
			}
		}
	}
	if declared, is := t.params[variable]; is {
		calls := t.callers(declared.of)
		t.ask(variable, len(calls))
		for _, call := range calls {
			bound := make(map[types.Object]Value)
			t.bind(bound, declared.of, call, v.In.root())
			t.follow(bound[variable])
		}
	}
	always := t.set(v, variable)
	if before == len(t.found) || !always && len(t.given[variable]) > 0 && t.params[variable].of == nil || t.loose[variable] {
		t.found = append(t.found, v)
	}
}

// set follows what a variable is set to, and reports whether it is set in any case.
func (t *tracer) set(v Value, variable *types.Var) (always bool) {
	for _, one := range t.given[variable] {
		t.follow(Value{Expr: one.value, In: v.In, Result: one.result})
		always = always || !t.sometimes(one.value, v.Expr)
	}
	return always
}

// ask notes the first thing that differs between the ways in which a piece of the program runs.
func (t *tracer) ask(differs types.Object, ways int) {
	if ways > 1 && t.asked == nil {
		t.asked = differs
	}
}

func (t *tracer) selector(v Value, e *ast.SelectorExpr) {
	selected := t.info.Selections[e]
	if selected == nil {
		if from, _ := t.Outside(e); from == "" {
			if owner, is := ast.Unparen(e.X).(*ast.Ident); !is || !isPackage(t.info.Uses[owner]) {
				t.fieldOutside(v, e)
				return
			}
			t.name(v, t.object(e)) // a variable of another package
			return
		}
		t.found = append(t.found, v)
		return
	}
	if selected.Kind() != types.FieldVal {
		t.found = append(t.found, v)
		return
	}
	t.field(v, e, selected)
}

func isPackage(named types.Object) bool {
	_, is := named.(*types.PkgName)
	return is
}

func (t *tracer) call(v Value, e *ast.CallExpr) {
	if t.info.Types[e.Fun].IsType() && len(e.Args) == 1 {
		t.follow(Value{Expr: e.Args[0], In: v.In})
		return
	}
	if _, name := t.Outside(e.Fun); strings.HasSuffix(name, "Func") && len(e.Args) == 1 {
		t.follow(Value{Expr: e.Args[0], In: v.In}) // message.HandlerFunc(handle)
		return
	}
	before := len(t.found)
	for _, called := range t.Enter(e, v.In) {
		for _, one := range t.Results(called, v.Result) {
			t.follow(one)
		}
	}
	if before == len(t.found) {
		t.found = append(t.found, v)
	}
}

// element is one of a list or a map.
type element struct{ key, value Value }

// elements are those of the literals that a list or a map may be.
func (p *Program) elements(of Value) (all []element) {
	for _, made := range p.Origins(of) {
		literal, is := made.Expr.(*ast.CompositeLit)
		if !is {
			continue
		}
		for _, one := range literal.Elts {
			if pair, is := one.(*ast.KeyValueExpr); is {
				all = append(all, element{Value{Expr: pair.Key, In: made.In}, Value{Expr: pair.Value, In: made.In}})
			} else {
				all = append(all, element{value: Value{Expr: one, In: made.In}})
			}
		}
	}
	return all
}
