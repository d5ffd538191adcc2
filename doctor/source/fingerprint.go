package source

import (
	"go/ast"
	"regexp"
	"slices"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

// ofMessage matches the names of fields that identify the message itself.
var ofMessage = regexp.MustCompile(`(?i)event|message|msg|uuid`)

// noFingerprint skips keys whose field names are not literals, and folders that assign Fingerprint separately.
func noFingerprint(in folder, find finder) {
	if in.some(func(_ file, node ast.Node) bool { return setsFingerprint(node) }) {
		return
	}
	in.each(func(f file, node ast.Node) {
		config, is := node.(*ast.CompositeLit)
		if !is || f.Named(config.Type, oncebox+"/consumer") != "Config" || slices.ContainsFunc(config.Elts, isField("Fingerprint")) {
			return
		}
		if key := slices.IndexFunc(config.Elts, isField("Key")); key >= 0 && syntax.Some(config.Elts[key], f.takesField) {
			find(config.Elts[key], "Config of a consumer without Fingerprint")
		}
	})
}

func setsFingerprint(node ast.Node) bool {
	assigned, is := node.(*ast.AssignStmt)
	return is && slices.ContainsFunc(assigned.Lhs, func(to ast.Expr) bool {
		field, is := to.(*ast.SelectorExpr)
		return is && field.Sel.Name == "Fingerprint"
	})
}

// isField returns a predicate for the element of a composite literal that sets the named field.
func isField(name string) func(ast.Expr) bool {
	return func(element ast.Expr) bool {
		pair, is := element.(*ast.KeyValueExpr)
		if !is {
			return false
		}
		key, is := pair.Key.(*ast.Ident)
		return is && key.Name == name
	}
}

// takesField reports whether node is a keyer that takes a field, which can be the same in two messages
// that differ.
func (f file) takesField(node ast.Node) bool {
	if !slices.Contains([]string{"Metadata", "JSONFields"}, f.Called(node, oncebox+"/consumer")) {
		return false
	}
	return !slices.ContainsFunc(node.(*ast.CallExpr).Args, func(name ast.Expr) bool {
		text, is := name.(*ast.BasicLit)
		return !is || ofMessage.MatchString(text.Value)
	})
}
