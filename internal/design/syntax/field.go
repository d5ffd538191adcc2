package syntax

import (
	"go/ast"
	"go/types"
)

// field follows a field through the literals that its struct may be; where one does not set it, or is not
// known, it is whatever the program gives it.
func (t *tracer) field(v Value, e *ast.SelectorExpr, selected *types.Selection) {
	field := origin(selected.Obj())
	owners, exact := []Value{{Expr: e.X, In: v.In}}, true
	kind := selected.Recv()
	for _, place := range selected.Index() {
		var next []Value
		for _, owner := range owners {
			for _, made := range t.as(kind, t.Origins(owner), 0) {
				value, found := t.element(made, place)
				exact = exact && found
				next = append(next, value...)
			}
		}
		if pointer, is := kind.Underlying().(*types.Pointer); is {
			kind = pointer.Elem()
		}
		fields, is := kind.Underlying().(*types.Struct)
		if !is || place >= fields.NumFields() {
			exact = false
			break
		}
		kind, owners = fields.Field(place).Type(), next
	}
	before := len(t.found)
	for _, one := range owners {
		if exact {
			t.follow(one)
		}
	}
	for _, one := range t.given[field] {
		if !one.literal || !exact {
			t.follow(Value{Expr: one.value, In: v.In.root(), Result: one.result})
		}
	}
	if before == len(t.found) || t.loose[field] {
		t.found = append(t.found, v)
	}
}

// as are the parts of literals that have a type: a method that comes from an embedded struct is called on
// the one around it.
func (t *tracer) as(kind types.Type, all []Value, depth int) (parts []Value) {
	const deepest = 5
	for _, made := range all {
		literal, is := made.Expr.(*ast.CompositeLit)
		if !is || depth == deepest || t.structOf(literal) == nil || types.Identical(bare(kind), bare(t.info.Types[literal].Type)) {
			parts = append(parts, made)
			continue
		}
		before, place := len(parts), 0
		for field := range t.structOf(literal).Fields() {
			if field.Embedded() {
				value, _ := t.element(made, place)
				for _, one := range value {
					parts = append(parts, t.as(kind, t.Origins(one), depth+1)...)
				}
			}
			place++
		}
		if before == len(parts) {
			parts = append(parts, Value{Expr: literal.Type, In: made.In}) // it can't be seen
		}
	}
	return parts
}

// element is a field of a literal; none when it leaves the field out. found is false when it is no literal.
func (t *tracer) element(made Value, place int) (value []Value, found bool) {
	literal, is := made.Expr.(*ast.CompositeLit)
	if !is {
		return nil, false
	}
	fields := t.structOf(literal)
	if fields == nil || place >= fields.NumFields() {
		return nil, false
	}
	for i, one := range literal.Elts {
		pair, is := one.(*ast.KeyValueExpr)
		if !is {
			if i == place {
				return []Value{{Expr: one, In: made.In}}, true
			}
			continue
		}
		if name, is := pair.Key.(*ast.Ident); is && name.Name == fields.Field(place).Name() {
			return []Value{{Expr: pair.Value, In: made.In}}, true
		}
	}
	return nil, true
}

// fieldOutside follows a field of a struct of another module.
func (t *tracer) fieldOutside(v Value, e *ast.SelectorExpr) {
	before := len(t.found)
	for _, one := range t.Field(Value{Expr: e.X, In: v.In}, e.Sel.Name) {
		t.follow(one)
	}
	if before == len(t.found) {
		t.found = append(t.found, v)
	}
}

// Field returns the values assigned to a field of another module's struct, in its literal or later.
func (p *Program) Field(of Value, name string) (values []Value) {
	for _, made := range p.Origins(of) {
		if literal, is := made.Expr.(*ast.CompositeLit); is {
			if own := keyed(literal, name); own != nil {
				values = append(values, Value{Expr: own, In: made.In})
			}
		}
	}
	for _, one := range p.later[p.object(of.Expr)][name] {
		values = append(values, Value{Expr: one.value, In: of.In, Result: one.result})
	}
	return values
}

// Setting returns the value of a field of another module's configuration. set is false if the field is omitted. sure is
// false if that, or which of several values applies, is known only at run time.
func (p *Program) Setting(of Value, name string) (value Value, set, sure bool) {
	if of.In == nil {
		of.In = &Frame{}
	}
	made, through := p.trace(of)
	sure = len(made) > 0
	for i, one := range made {
		literal, is := one.Expr.(*ast.CompositeLit)
		if !is {
			return Value{}, false, false
		}
		own := keyed(literal, name)
		sure = sure && (i == 0 || own == value.Expr)
		if own != nil {
			value, set = Value{Expr: own, In: one.In}, true
		}
	}
	for i := len(through) - 1; i >= 0; i-- { // from where it is made to where it is used
		for _, one := range p.later[p.object(through[i].Expr)][name] {
			value, set = Value{Expr: one.value, In: through[i].In, Result: one.result}, true
			sure = !p.sometimes(one.value, through[i].Expr)
		}
	}
	return value, set, sure
}

// keyed is the value of a field in a literal; nil when it is not there.
func keyed(literal *ast.CompositeLit, name string) ast.Expr {
	for _, one := range literal.Elts {
		if pair, is := one.(*ast.KeyValueExpr); is {
			if key, is := pair.Key.(*ast.Ident); is && key.Name == name {
				return pair.Value
			}
		}
	}
	return nil
}

// sometimes reports whether a statement may be left out before a later place is reached.
func (p *Program) sometimes(statement, before ast.Node) bool {
	for at := statement; at != nil && !within(before, at); at = p.parents[at] {
		switch above := p.parents[at].(type) {
		case *ast.IfStmt:
			if at == above.Body || at == above.Else {
				return true
			}
		case *ast.CaseClause, *ast.CommClause, *ast.ForStmt, *ast.RangeStmt:
			return true
		}
	}
	return false
}
