package syntax

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"strings"
)

// Text returns a value's string, with … for parts known only at run time. It returns "" if the string is unknown or
// ambiguous.
func (p *Program) Text(of Value) string {
	text := p.several(of)
	if strings.Contains(text, "…") && strings.Trim(text, "…._-/: ") == "" {
		return ""
	}
	return text
}

// several is the text that a value is, or … when it may be several.
func (p *Program) several(of Value) string {
	defer p.deeper()()
	if p.nested > deepestLook {
		return "…"
	}
	text, known := "", false
	for _, one := range p.Origins(of) {
		if next := p.text(one); known && next != text {
			return "…"
		} else {
			text, known = next, true
		}
	}
	if !known {
		return "…"
	}
	return text
}

func (p *Program) text(one Value) string {
	if known := p.info.Types[one.Expr].Value; known != nil {
		if known.Kind() == constant.String {
			return constant.StringVal(known)
		}
		return known.String()
	}
	switch e := one.Expr.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return constant.StringVal(constant.MakeFromLiteral(e.Value, e.Kind, 0))
		}
		return e.Value
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			part := func(expr ast.Expr) string { return p.several(Value{Expr: expr, In: one.In}) }
			return strings.ReplaceAll(part(e.X)+part(e.Y), "……", "…")
		}
	}
	return "…"
}

// Constant returns a value's number, string or boolean, or nil if it is ambiguous or known only at run time.
func (p *Program) Constant(of Value) constant.Value {
	var known constant.Value
	for _, one := range p.Origins(of) {
		value := p.info.Types[one.Expr].Value
		if value == nil || known != nil && !constant.Compare(known, token.EQL, value) {
			return nil
		}
		known = value
	}
	return known
}

// Texts visits each string in a node that is fully or partly known statically, with its expression. A concatenation
// counts as one.
func (p *Program) Texts(in ast.Node, frame *Frame, visit func(text string, at ast.Expr)) {
	ast.Inspect(in, func(node ast.Node) bool {
		expr, is := node.(ast.Expr)
		if !is {
			return true
		}
		kind := p.info.Types[expr].Type
		if sum, is := expr.(*ast.BinaryExpr); is && sum.Op == token.ADD && p.info.Types[expr].Value == nil && (kind == nil || isText(kind)) {
			visit(p.text(Value{Expr: sum, In: frame}), expr)
			return false
		}
		if kind == nil || !isText(kind) {
			return true
		}
		known := p.info.Types[expr].Value
		if known != nil && known.Kind() == constant.String {
			visit(constant.StringVal(known), expr)
			return false
		}
		if named, is := expr.(*ast.Ident); is {
			if variable, is := p.object(named).(*types.Var); is && variable.Parent() == variable.Pkg().Scope() {
				visit(p.Text(Value{Expr: named, In: frame}), expr)
			}
		}
		return true
	})
}

func isText(kind types.Type) bool {
	basic, is := kind.Underlying().(*types.Basic)
	return is && basic.Info()&types.IsString != 0
}
