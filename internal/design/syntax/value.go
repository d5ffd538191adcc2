package syntax

import (
	"go/ast"
	"go/types"
	"maps"
)

// Value is an expression with the bindings of the parameters that it uses.
type Value struct {
	Expr ast.Expr
	In   *Frame
	// Result is the index of the result, for a call that has several.
	Result int
}

// Frame binds parameters to values during a call. In the zero Frame, each parameter may be the argument of any caller.
type Frame struct {
	bound map[types.Object]Value
	up    *Frame // of the function around, for one without a name
	depth int
	// call has entered the function, in the frame caller. Both are nil if that is not known.
	call   *ast.CallExpr
	caller *Frame
}

// deepest bounds how far calls are followed.
const deepest = 40

// root is the frame that was chosen by [Vary].
func (f *Frame) root() *Frame {
	for f.up != nil {
		f = f.up
	}
	return f
}

func (f *Frame) find(named types.Object) (Value, bool) {
	for at := f; at != nil; at = at.up {
		if found, is := at.bound[named]; is {
			if found.In == nil {
				found.In = f.root()
			}
			return found, true
		}
	}
	return Value{}, false
}

// most bounds the ways in which a function is called, or a loop runs, that are told apart.
const most = 300

// Vary calls read for each context in which a piece of code runs: each call of its function, and each element that its
// loop ranges over. Contexts are distinguished only if read uses a value that differs between them.
func Vary[T any](p *Program, read func(in *Frame) T) (all []T) {
	var vary func(in *Frame, depth int)
	vary = func(in *Frame, depth int) {
		p.asked = nil
		made := read(in)
		asked := p.asked
		if asked == nil || depth == 8 || len(all) >= most {
			all = append(all, made)
			return
		}
		for _, chosen := range p.choices(asked, in) {
			vary(chosen, depth+1)
		}
	}
	vary(&Frame{}, 0)
	return all
}

// choices are the frames in which a parameter, or the variable of a loop, stands for one thing.
func (p *Program) choices(asked types.Object, in *Frame) (frames []*Frame) {
	add := func(bind func(bound map[types.Object]Value)) {
		chosen := &Frame{bound: maps.Clone(in.bound)}
		if chosen.bound == nil {
			chosen.bound = make(map[types.Object]Value)
		}
		bind(chosen.bound)
		frames = append(frames, chosen)
	}
	if loop := p.ranges[asked]; loop != nil {
		for _, one := range p.elements(Value{Expr: loop.X, In: in}) {
			add(func(bound map[types.Object]Value) { p.bindLoop(bound, loop, one) })
		}
		return frames
	}
	function := p.params[asked].of
	for _, call := range p.callers(function) {
		add(func(bound map[types.Object]Value) { p.bind(bound, function, call, nil) })
	}
	return frames
}

func (p *Program) bindLoop(bound map[types.Object]Value, loop *ast.RangeStmt, one element) {
	if loop.Key != nil && one.key.Expr != nil {
		bound[p.object(loop.Key)] = one.key
	}
	if loop.Value != nil {
		bound[p.object(loop.Value)] = one.value
	}
}

// callers are the calls of a function in the program.
func (p *Program) callers(function ast.Node) []*ast.CallExpr {
	switch function := function.(type) {
	case *ast.FuncDecl:
		return p.sites[origin(p.info.Defs[function.Name])]
	case *ast.FuncLit:
		if named := p.named[function]; named != nil {
			return p.sites[named]
		}
	}
	return nil
}

// bind notes what a call gives to the parameters of a function. The arguments are those of the frame in;
// nil stands for whichever is chosen.
func (p *Program) bind(bound map[types.Object]Value, function ast.Node, call *ast.CallExpr, in *Frame) {
	kind := kindOf(function)
	if function, is := function.(*ast.FuncDecl); is {
		if selector, is := ast.Unparen(call.Fun).(*ast.SelectorExpr); is && receiver(function) != nil {
			bound[p.info.Defs[receiver(function)]] = Value{Expr: selector.X, In: in}
		}
	}
	place := 0
	for _, field := range kind.Params.List {
		for _, name := range field.Names {
			switch _, variadic := field.Type.(*ast.Ellipsis); {
			case variadic: // stands for all that are given
				if len(call.Args) == place+1 {
					bound[p.info.Defs[name]] = Value{Expr: call.Args[place], In: in}
				}
			case len(call.Args) == 1 && kind.Params.NumFields() > 1: // f(g())
				bound[p.info.Defs[name]] = Value{Expr: call.Args[0], In: in, Result: place}
			case place < len(call.Args):
				bound[p.info.Defs[name]] = Value{Expr: call.Args[place], In: in}
			}
			place++
		}
		if len(field.Names) == 0 {
			place++
		}
	}
}

// Elements returns the elements of the slices, or the values of the maps, that a value may refer to.
func (p *Program) Elements(of Value) (all []Value) {
	for _, one := range p.elements(of) {
		all = append(all, one.value)
	}
	return all
}

// Entry returns the values that a map is given for a key, in its literal or later.
func (p *Program) Entry(of Value, key string) (all []Value) {
	for _, one := range p.elements(of) {
		if one.key.Expr != nil && key != "" && p.Text(one.key) == key {
			all = append(all, one.value)
		}
	}
	for _, one := range p.given[p.object(of.Expr)] {
		if set, is := p.parents[one.value].(*ast.AssignStmt); is && key != "" {
			if to, is := set.Lhs[0].(*ast.IndexExpr); is && p.Text(Value{Expr: to.Index, In: of.In}) == key {
				all = append(all, Value{Expr: one.value, In: of.In})
			}
		}
	}
	return all
}

// Lookups returns the maps or slices in which a value is looked up, directly or when its variable is set.
func (p *Program) Lookups(of Value) (all []Value) {
	values := []ast.Expr{of.Expr}
	if _, is := of.Expr.(*ast.Ident); is {
		for _, one := range p.given[p.object(of.Expr)] {
			values = append(values, one.value)
		}
	}
	for _, one := range values {
		if lookup, is := one.(*ast.IndexExpr); is {
			all = append(all, Value{Expr: lookup.X, In: of.In})
		}
	}
	return all
}

// Part returns the method call that creates a subrouter or the like, either as its result or as the parameter of a
// callback, as in r.Route("/orders", func(r chi.Router) { … }).
func (p *Program) Part(of Value) *ast.CallExpr {
	call, is := of.Expr.(*ast.CallExpr)
	if !is {
		function := p.params[p.object(of.Expr)].of
		if function == nil {
			return nil
		}
		call, _ = p.parents[function].(*ast.CallExpr)
	}
	if call == nil {
		return nil
	}
	if from, _ := p.Outside(call.Fun); from != "" {
		return nil
	}
	if _, is := call.Fun.(*ast.SelectorExpr); !is {
		return nil
	}
	return call
}
