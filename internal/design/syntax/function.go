package syntax

import (
	"cmp"
	"go/ast"
	"go/types"
	"maps"
	"slices"
)

// Function is a function of the program, with its enclosing frame.
type Function struct {
	// Node is a FuncDecl or a FuncLit.
	Node ast.Node
	In   *Frame
}

// Body returns the function's body, or nil.
func (f Function) Body() *ast.BlockStmt {
	switch node := f.Node.(type) {
	case *ast.FuncDecl:
		return node.Body
	case *ast.FuncLit:
		return node.Body
	}
	return nil
}

// ParameterType returns the type of a parameter as it is written, or nil.
func (f Function) ParameterType(place int) ast.Expr {
	for _, field := range kindOf(f.Node).Params.List {
		if place -= max(1, len(field.Names)); place < 0 {
			return field.Type
		}
	}
	return nil
}

// Functions returns the program's functions that a value may refer to.
func (p *Program) Functions(of Value) (all []Function) {
	for _, one := range p.Origins(of) {
		all = append(all, p.function(one)...)
	}
	return all
}

func (p *Program) function(one Value) []Function {
	if literal, is := one.Expr.(*ast.FuncLit); is {
		return []Function{{literal, one.In}}
	}
	named, is := p.object(one.Expr).(*types.Func)
	if !is {
		return nil
	}
	var all []Function
	bodies := p.implementations(named)
	if selector, is := one.Expr.(*ast.SelectorExpr); is && len(bodies) > 1 {
		bodies = p.narrow(bodies, Value{Expr: selector.X, In: one.In})
	}
	for _, declared := range bodies {
		made := Function{p.decls[declared], &Frame{up: one.In.root()}}
		if selector, is := one.Expr.(*ast.SelectorExpr); is { // a method knows what it was taken from
			bound := make(map[types.Object]Value)
			p.bind(bound, made.Node, &ast.CallExpr{Fun: selector}, one.In)
			maps.DeleteFunc(bound, func(_ types.Object, given Value) bool { return given.Expr != selector.X })
			made.In.bound = bound
		}
		all = append(all, made)
	}
	return all
}

// implementations are the bodies that a function has: of a method of an interface those of all types of
// the program that have its methods.
func (p *Program) implementations(named *types.Func) []*types.Func {
	if p.decls[named] != nil {
		return []*types.Func{named}
	}
	signature, is := named.Type().(*types.Signature)
	if !is || signature.Recv() == nil {
		return nil
	}
	wanted, is := signature.Recv().Type().Underlying().(*types.Interface)
	if !is {
		return nil
	}
	var all []*types.Func
	for _, candidate := range p.methods[named.Name()] {
		kind := bare(candidate.Type().(*types.Signature).Recv().Type())
		if types.Implements(types.NewPointer(kind), wanted) {
			all = append(all, candidate)
		}
	}
	return all
}

// narrow keeps the methods of those types that an object is known to have, if any are.
func (p *Program) narrow(all []*types.Func, object Value) (kept []*types.Func) {
	made := make(map[types.Type]bool)
	for _, one := range p.Origins(object) {
		if _, is := one.Expr.(*ast.CompositeLit); is {
			made[bare(p.info.Types[one.Expr].Type)] = true
		}
	}
	for _, one := range all {
		if made[bare(one.Type().(*types.Signature).Recv().Type())] {
			kept = append(kept, one)
		}
	}
	if len(kept) == 0 {
		return all
	}
	return kept
}

func bare(kind types.Type) types.Type {
	if pointer, is := kind.(*types.Pointer); is {
		return pointer.Elem()
	}
	return kind
}

// Enter returns the program's functions that call may invoke, with their parameters bound.
func (p *Program) Enter(call *ast.CallExpr, in *Frame) (all []Function) {
	if in.depth >= deepest {
		return nil
	}
	for _, called := range p.Functions(Value{Expr: call.Fun, In: in}) {
		if called.Body() == nil {
			continue
		}
		bound := make(map[types.Object]Value)
		p.bind(bound, called.Node, call, in)
		up := called.In
		if _, is := called.Node.(*ast.FuncDecl); is {
			up = in.root()
			maps.Copy(bound, called.In.bound) // the receiver of a method that was given away
		}
		all = append(all, Function{called.Node, &Frame{bound: bound, up: up, depth: in.depth + 1, call: call, caller: in}})
	}
	return all
}

// Results returns the values that a function may return at this result index.
func (p *Program) Results(by Function, result int) (all []Value) {
	ast.Inspect(by.Body(), func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncLit:
			return false
		case *ast.ReturnStmt:
			switch {
			case len(node.Results) > result && (len(node.Results) > 1 || result == 0):
				all = append(all, Value{Expr: node.Results[result], In: by.In})
			case len(node.Results) == 1:
				all = append(all, Value{Expr: node.Results[0], In: by.In, Result: result})
			default:
				if name := resultName(by.Node, result); name != nil {
					all = append(all, Value{Expr: name, In: by.In})
				}
			}
		}
		return true
	})
	kept := all[:0]
	for _, one := range all {
		if name, is := one.Expr.(*ast.Ident); !is || name.Name != "nil" { // beside an error
			kept = append(kept, one)
		}
	}
	return kept
}

func resultName(function ast.Node, result int) *ast.Ident {
	if results := kindOf(function).Results; results != nil {
		for _, field := range results.List {
			for _, name := range field.Names {
				if result == 0 {
					return name
				}
				result--
			}
		}
	}
	return nil
}

// Outside returns the package and name of an expression that refers to another module or to oncebox, such as
// kafka.NewSubscriber.
func (p *Program) Outside(named ast.Expr) (from, name string) {
	switch named := ast.Unparen(named).(type) {
	case *ast.IndexExpr:
		return p.Outside(named.X)
	case *ast.IndexListExpr:
		return p.Outside(named.X)
	case *ast.SelectorExpr:
		if owner, is := named.X.(*ast.Ident); is {
			if imported, is := p.info.Uses[owner].(*types.PkgName); is && p.info.Uses[named.Sel] == nil {
				return imported.Imported().Path(), named.Sel.Name
			}
		}
	}
	return "", ""
}

// Method returns a method of the objects that a value may be.
func (p *Program) Method(of Value, name string) (all []Function) {
	for _, one := range p.Origins(of) {
		kind := p.info.Types[one.Expr].Type
		if kind == nil {
			if named := p.object(one.Expr); named != nil {
				kind = named.Type()
			}
		}
		if kind == nil {
			continue
		}
		found, _, _ := types.LookupFieldOrMethod(kind, true, nil, name)
		method, is := found.(*types.Func)
		if !is {
			continue
		}
		for _, declared := range p.implementations(method.Origin()) {
			node := p.decls[declared]
			made := Function{node, &Frame{bound: make(map[types.Object]Value), up: one.In.root()}}
			if name := receiver(node); name != nil {
				made.In.bound[p.info.Defs[name]] = one
			}
			all = append(all, made)
		}
	}
	return all
}

// Returned is the text that a method of a type returns.
func (p *Program) Returned(by types.Type, name string) string {
	found, _, _ := types.LookupFieldOrMethod(by, true, nil, name)
	method, is := found.(*types.Func)
	if !is || p.decls[method.Origin()] == nil {
		return ""
	}
	for _, one := range p.Results(Function{p.decls[method.Origin()], &Frame{}}, 0) {
		return p.Text(one)
	}
	return ""
}

// Wrapped returns the functions that a function literal wraps, as middleware does, or none if it does the work itself.
func (p *Program) Wrapped(by Function) (all []Function) {
	literal, is := by.Node.(*ast.FuncLit)
	if !is {
		return nil
	}
	for at := by.In; at != nil; at = at.up {
		given := slices.SortedFunc(maps.Keys(at.bound), func(a, b types.Object) int { return cmp.Compare(a.Pos(), b.Pos()) })
		for _, parameter := range given {
			if p.params[parameter].of == by.Node || !within(literal, p.params[parameter].of) {
				continue
			}
			for _, one := range p.Functions(Value{Expr: p.names[parameter], In: by.In}) {
				if one.Node != by.Node && kindOf(one.Node).Params.NumFields() == literal.Type.Params.NumFields() {
					all = append(all, one)
				}
			}
		}
	}
	return all
}

func within(inner, outer ast.Node) bool {
	return outer != nil && outer.Pos() <= inner.Pos() && inner.End() <= outer.End()
}

func kindOf(function ast.Node) *ast.FuncType {
	switch function := function.(type) {
	case *ast.FuncDecl:
		return function.Type
	case *ast.FuncLit:
		return function.Type
	}
	return &ast.FuncType{Params: &ast.FieldList{}}
}

// Parameter is what [Program.Identity] gives for a parameter of a function; nil when there is none.
func (p *Program) Parameter(of Function, place int) any {
	for _, field := range kindOf(of.Node).Params.List {
		for _, name := range field.Names {
			if place == 0 {
				return p.info.Defs[name]
			}
			place--
		}
	}
	return nil
}

// receiver is the name that a method has for its object; nil when it has none.
func receiver(method *ast.FuncDecl) *ast.Ident {
	if method.Recv == nil || len(method.Recv.List) == 0 || len(method.Recv.List[0].Names) == 0 {
		return nil
	}
	return method.Recv.List[0].Names[0]
}
