package source

import (
	"go/ast"
	"regexp"
	"slices"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

func keyChecks() []check {
	return []check{
		{doctor.Finding{
			Rule: "varying-key", Severity: doctor.Wrong,
			Means:  "A key is built from the current time or a random value when the message arrives",
			Hurts:  "Each delivery gets a different key, so duplicates are never detected",
			Remedy: "Build the key from a value that the producer has stored, such as the order's ID, not from the ID of an attempt",
		}, varyingKey},
		{doctor.Finding{
			Rule: "ignored-error", Severity: doctor.Wrong,
			Means:  "The error of Forestall or Settle is dropped",
			Hurts:  "A failure goes unnoticed: an intent can run after its compensation, or the writes that belong with its claim are never made",
			Remedy: "Return the error from the handler; the message is redelivered",
		}, ignoredError},
	}
}

// keyers are the functions of package consumer whose arguments contribute to a key.
var keyers = []string{"KeyFunc", "WithTime", "PayloadDigest", "BusinessKey"}

// varyingKey checks the arguments of keyers, and functions that derive a key from a message.
func varyingKey(in folder, find finder) {
	in.each(func(f file, node ast.Node) {
		makes := slices.Contains(keyers, f.Called(node, oncebox+"/consumer"))
		if function, is := node.(*ast.FuncDecl); is {
			makes = f.takesMessage(function.Type) && function.Type.Results != nil &&
				syntax.Some(function.Type.Results, func(below ast.Node) bool { return f.Named(below, oncebox+"/dedup") == "Key" })
		}
		if key := f.describedKey(node); key != nil {
			node, makes = key, true
		}
		if !makes {
			return
		}
		syntax.Each(node, func(below ast.Node) {
			if varying := f.varying(below); varying != "" {
				find(below, "%s is used to build a key", varying)
			}
		})
	})
}

// describedKey returns the field Key if node is an oncebox.Type that has one.
func (f file) describedKey(node ast.Node) ast.Expr {
	if literal, is := node.(*ast.CompositeLit); is {
		generic, is := literal.Type.(*ast.IndexExpr)
		if key := slices.IndexFunc(literal.Elts, isField("Key")); is && key >= 0 && f.Named(generic.X, oncebox) == "Type" {
			return literal.Elts[key]
		}
	}
	return nil
}

// chance matches, by package, the functions that return a different value on each call.
var chance = map[string]*regexp.Regexp{
	"time":                       regexp.MustCompile(`^Now$`),
	"math/rand":                  regexp.MustCompile(`.`),
	"crypto/rand":                regexp.MustCompile(`.`),
	"github.com/google/uuid":     regexp.MustCompile(`^New(String|Random|UUID|V6|V7)?$`),
	"github.com/gofrs/uuid":      regexp.MustCompile(`^NewV[1467]$`),
	"github.com/oklog/ulid":      regexp.MustCompile(`^(Make|New)$`),
	"github.com/rs/xid":          regexp.MustCompile(`^New$`),
	"github.com/segmentio/ksuid": regexp.MustCompile(`^New(Random)?$`),
	watermill:                    regexp.MustCompile(`^New(UUID|ShortUUID|ULID)$`),
}

// varying returns the name of the function in chance that node calls, or "".
func (f file) varying(node ast.Node) string {
	for from, names := range chance {
		if name := f.Called(node, from); name != "" && names.MatchString(name) {
			return name
		}
	}
	return ""
}

func ignoredError(in folder, find finder) {
	in.each(func(f file, node ast.Node) {
		var calls []ast.Expr
		switch statement := node.(type) {
		case *ast.ExprStmt:
			calls = append(calls, statement.X)
		case *ast.GoStmt:
			calls = append(calls, statement.Call)
		case *ast.DeferStmt:
			calls = append(calls, statement.Call)
		case *ast.AssignStmt:
			if last, is := statement.Lhs[len(statement.Lhs)-1].(*ast.Ident); is && last.Name == "_" {
				calls = statement.Rhs
			}
		}
		for _, call := range calls {
			if f.Imported(oncebox) && syntax.Method(call) == "Forestall" || f.Called(call, oncebox+"/consumer") == "Settle" {
				find(node, "%s", syntax.Method(call))
			}
		}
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
