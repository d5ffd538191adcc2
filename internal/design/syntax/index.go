package syntax

import (
	"go/ast"
	"go/token"
	"go/types"
)

// index says where things are given their values.
type index struct {
	given   map[types.Object][]given
	params  map[types.Object]param
	names   map[types.Object]*ast.Ident // of parameters
	ranges  map[types.Object]*ast.RangeStmt
	kinds   map[types.Object]ast.Expr           // as they are declared
	decls   map[types.Object]*ast.FuncDecl      // bodies of functions
	sites   map[types.Object][]*ast.CallExpr    // calls, by function or by the variable that holds it
	named   map[*ast.FuncLit]types.Object       // variables that hold a function
	loose   map[types.Object]bool               // address taken, so set at run time
	later   map[types.Object]map[string][]given // fields that are set after the literal, of types of other modules
	parents map[ast.Node]ast.Node
	methods map[string][]*types.Func
}

// given is a value that something gets.
type given struct {
	value   ast.Expr
	result  int  // of a call with several
	literal bool // in a literal of the struct whose field it is
}

// param is a parameter of a function; the receiver is -1.
type param struct {
	of    ast.Node // a FuncDecl or FuncLit
	place int
}

func (p *Program) enter() index {
	x := index{
		given: make(map[types.Object][]given), params: make(map[types.Object]param), names: make(map[types.Object]*ast.Ident), ranges: make(map[types.Object]*ast.RangeStmt),
		kinds: make(map[types.Object]ast.Expr), decls: make(map[types.Object]*ast.FuncDecl), sites: make(map[types.Object][]*ast.CallExpr),
		named: make(map[*ast.FuncLit]types.Object), loose: make(map[types.Object]bool), later: make(map[types.Object]map[string][]given),
		parents: make(map[ast.Node]ast.Node), methods: make(map[string][]*types.Func),
	}
	for _, one := range p.Packages {
		for _, f := range one.Files {
			if f.Imported("github.com/golang/mock") || f.Imported("go.uber.org/mock") || f.Imported("github.com/stretchr/testify") {
				continue // it plays a part in tests
			}
			var above []ast.Node
			ast.Inspect(f.File, func(node ast.Node) bool {
				if node == nil {
					above = above[:len(above)-1]
					return true
				}
				if len(above) > 0 {
					x.parents[node] = above[len(above)-1]
				}
				above = append(above, node)
				x.note(p, node)
				return true
			})
		}
	}
	return x
}

func (x *index) note(p *Program, node ast.Node) {
	switch node := node.(type) {
	case *ast.FuncDecl:
		if declared, is := p.info.Defs[node.Name].(*types.Func); is {
			x.decls[declared] = node
			if node.Recv != nil {
				x.methods[node.Name.Name] = append(x.methods[node.Name.Name], declared)
			}
		}
		if name := receiver(node); name != nil {
			x.params[p.info.Defs[name]] = param{node, -1}
		}
		x.noteParams(p, node, node.Type)
	case *ast.FuncLit:
		x.noteParams(p, node, node.Type)
	case *ast.Field:
		for _, name := range node.Names {
			x.kinds[p.info.Defs[name]] = node.Type
		}
	case *ast.TypeSpec:
		if node.Assign.IsValid() {
			x.kinds[p.info.Defs[node.Name]] = node.Type
		}
	case *ast.ValueSpec:
		for i, name := range node.Names {
			if node.Type != nil {
				x.kinds[p.info.Defs[name]] = node.Type
			}
			x.give(p, name, node.Values, i)
		}
	case *ast.AssignStmt:
		for i, to := range node.Lhs {
			if node.Tok == token.DEFINE || node.Tok == token.ASSIGN {
				x.give(p, to, node.Rhs, i)
			} else if set := p.object(to); set != nil {
				x.loose[set] = true
			}
		}
	case *ast.RangeStmt:
		for _, one := range []ast.Expr{node.Key, node.Value} {
			if one != nil && p.object(one) != nil {
				x.ranges[p.object(one)] = node
			}
		}
	case *ast.CompositeLit:
		x.noteLiteral(p, node)
	case *ast.CallExpr:
		if called := p.object(node.Fun); called != nil {
			x.sites[called] = append(x.sites[called], node)
		}
		for _, one := range node.Args {
			if pointer, is := one.(*ast.UnaryExpr); is && pointer.Op == token.AND && p.object(pointer.X) != nil {
				x.loose[p.object(pointer.X)] = true
			}
		}
	}
}

func (x *index) noteParams(p *Program, of ast.Node, kind *ast.FuncType) {
	place := 0
	for _, field := range kind.Params.List {
		for _, name := range field.Names {
			x.params[p.info.Defs[name]], x.names[p.info.Defs[name]] = param{of, place}, name
			place++
		}
		if len(field.Names) == 0 {
			place++
		}
	}
}

// give notes an assignment, of one value for each name or of the results of a call.
func (x *index) give(p *Program, to ast.Expr, values []ast.Expr, place int) {
	one := given{}
	switch {
	case len(values) == 0:
		return
	case place < len(values) && len(values) > 1:
		one.value = values[place]
	case len(values) == 1:
		one.value, one.result = values[0], place
	}
	set := p.object(to)
	if set == nil {
		if field, is := to.(*ast.SelectorExpr); is && p.object(field.X) != nil {
			owner := p.object(field.X)
			if x.later[owner] == nil {
				x.later[owner] = make(map[string][]given)
			}
			x.later[owner][field.Sel.Name] = append(x.later[owner][field.Sel.Name], one)
		}
		return
	}
	x.given[set] = append(x.given[set], one)
	if function, is := one.value.(*ast.FuncLit); is {
		x.named[function] = set
	}
}

func (x *index) noteLiteral(p *Program, literal *ast.CompositeLit) {
	fields := p.structOf(literal)
	if fields == nil {
		return
	}
	for i, element := range literal.Elts {
		if pair, is := element.(*ast.KeyValueExpr); is {
			if name, is := pair.Key.(*ast.Ident); is {
				for field := range fields.Fields() {
					if field.Name() == name.Name {
						x.given[field] = append(x.given[field], given{value: pair.Value, literal: true})
					}
				}
			}
		} else if i < fields.NumFields() {
			x.given[fields.Field(i)] = append(x.given[fields.Field(i)], given{value: element, literal: true})
		}
	}
}

// structOf is the struct that a literal makes; nil for all else, and for types of other modules.
func (p *Program) structOf(literal *ast.CompositeLit) *types.Struct {
	kind := p.info.Types[literal].Type
	if kind == nil {
		return nil
	}
	if pointer, is := kind.Underlying().(*types.Pointer); is { // &T left out in a list
		kind = pointer.Elem()
	}
	fields, _ := kind.Underlying().(*types.Struct)
	return fields
}

// object is the variable, field or function that an expression names; nil for all else.
func (p *Program) object(named ast.Expr) types.Object {
	switch named := ast.Unparen(named).(type) {
	case *ast.Ident:
		return origin(p.info.ObjectOf(named))
	case *ast.SelectorExpr:
		return origin(p.info.Uses[named.Sel])
	case *ast.IndexExpr:
		return p.object(named.X)
	case *ast.IndexListExpr:
		return p.object(named.X)
	}
	return nil
}

// origin is what a function, or a field of a struct, with type parameters was made from.
func origin(named types.Object) types.Object {
	switch named := named.(type) {
	case *types.Func:
		return named.Origin()
	case *types.Var:
		return named.Origin()
	case nil:
		return nil
	}
	return named
}
