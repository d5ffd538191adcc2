package program

import (
	"go/ast"
	"go/types"
	"iter"
	"reflect"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// key reads a consumer.Keyer.
func (r *reader) key(g *guard, of syntax.Value) {
	one, is := r.made(of)
	if !is {
		return // only the running program knows it
	}
	call, is := one.Expr.(*ast.CallExpr)
	if !is {
		r.keyFunction(g, one)
		return
	}
	arg := func(place int) syntax.Value { return syntax.Value{Expr: call.Args[place], In: one.In} }
	from, name := r.Outside(call.Fun)
	if from != inConsumer || len(call.Args) == 0 && name != "MessageUUID" && name != "CloudEvent" && name != "NoMessages" {
		return
	}
	found := design.Key{By: design.Server}
	switch name {
	case "Metadata":
		found.How = "metadata " + r.nameOr(arg(0), "…")
		if strings.Contains(found.How, "webhook_id") {
			found = design.Key{How: "the event's id", Example: "evt_1", By: design.Other}
		} else {
			found.Example = example(found.How)
		}
	case "JSONFields":
		var paths []string
		for place := range call.Args {
			paths = append(paths, r.nameOr(arg(place), "…"))
		}
		found.How = "JSON " + strings.Join(paths, ", ")
		found.Example = example(paths[0])
	case "BusinessKey":
		found.How = "a field of the payload"
	case "MessageUUID":
		found.How, found.Example = "message id", "8e03978e-40d5-43e8-bc93-6894a57f9324"
	case "CloudEvent":
		found.How = "source and id of the CloudEvent"
	case "PayloadDigest":
		found.How, found.By = "a digest of the whole payload", design.Derived
	case "NoMessages":
		g.Kind = design.Call
		return // who calls it has the keys
	case "WithTime":
		r.key(g, arg(0))
		return
	case "InScope":
		r.key(g, arg(1))
		r.scopeOf(g, arg(0))
		return
	case "Join", "FirstOf":
		var parts []string
		for place := range call.Args {
			var part guard
			r.key(&part, arg(place))
			parts = append(parts, part.Key.Is.How)
		}
		found.How = strings.Join(parts, map[string]string{"Join": " with ", "FirstOf": ", or else "}[name])
	default:
		return
	}
	g.Key = fact(found, r.at(of.Expr))
	if !g.Scope.Known() && name != "PayloadDigest" { // which is given one
		g.Scope = fact(design.Everyone, r.at(of.Expr))
	}
}

// sagasStep is a key that a saga makes for each of its steps, and stores.
const sagasStep = "the saga's step"

// keyFunction reads a key that a function makes: one of the program, or oncebox's own for sagas.
func (r *reader) keyFunction(g *guard, of syntax.Value) {
	if from, name := r.Outside(of.Expr); from == inSaga && name == "CommandKey" {
		g.Key = fact(design.Key{How: sagasStep, By: design.Server}, r.at(of.Expr))
		g.Scope = fact(design.Everyone, r.at(of.Expr))
		return
	}
	for _, one := range r.Functions(of) {
		how := "a function"
		if declared, is := one.Node.(*ast.FuncDecl); is {
			how = "function " + declared.Name.Name
		}
		g.Key = fact(design.Key{How: how, By: design.Server}, r.at(one.Node))
	}
}

// given reads a key that a call has, as billing.Do and a saga's Start do.
func (r *reader) given(of syntax.Value) (key design.Fact[design.Key], scope design.Fact[design.Scope]) {
	for _, one := range r.Field(of, "ID") {
		field, is := one.Expr.(*ast.SelectorExpr)
		if !is {
			continue
		}
		if owner := strings.ToLower(declaredName(r.Type(field.X))); owner != "" {
			found := design.Key{How: "the " + owner + "'s " + strings.ToLower(field.Sel.Name), By: design.Server}
			if strings.EqualFold(field.Sel.Name, "id") {
				found.Example = owner + "-61"
			}
			key = fact(found, r.at(one.Expr))
		}
	}
	for _, one := range r.Field(of, "Scope") {
		for _, made := range r.Origins(one) {
			if from, name := r.Outside(made.Expr); from == oncebox+"/dedup" && name == "Global" {
				scope = fact(design.Everyone, r.at(one.Expr))
			}
		}
	}
	return key, scope
}

// carried looks for an idempotency key in the messages of a handler: in the type that it takes, or decodes.
func (r *reader) carried(does []work) (found design.Fact[design.Key]) {
	for _, one := range does {
		for _, function := range r.inner(r.runs(one.run)) {
			syntax.Each(function.Node, func(node ast.Node) {
				var kind ast.Expr
				switch node := node.(type) {
				case *ast.Field:
					kind = node.Type
				case *ast.CallExpr:
					if method := syntax.Method(node); len(node.Args) > 0 && (method == "Unmarshal" || method == "Decode") {
						kind = node.Args[len(node.Args)-1]
					}
				}
				if path := keyField(r.Type(kind), 0); path != "" && !found.Known() {
					found = fact(design.Key{How: "JSON " + path, By: design.Server}, r.at(node))
				}
			})
		}
	}
	return found
}

// keyField is the JSON path of a struct's field for an idempotency key, or "".
func keyField(kind types.Type, depth int) string {
	const deepest = 2
	for name, field := range jsonFields(kind) {
		if strings.EqualFold(field.Name(), "IdempotencyKey") {
			return name
		}
		if depth == deepest || !field.Exported() {
			continue
		}
		if below := keyField(field.Type(), depth+1); below != "" {
			return strings.TrimPrefix(name+"."+below, ".")
		}
	}
	return ""
}

// taggedField is a field of a struct, with its tag.
type taggedField struct {
	*types.Var
	tag reflect.StructTag
}

// jsonFields yields the fields of a struct with their names in JSON. That of an embedded struct is empty.
func jsonFields(kind types.Type) iter.Seq2[string, taggedField] {
	return func(yield func(string, taggedField) bool) {
		if kind == nil {
			return
		}
		fields, is := bareType(kind).Underlying().(*types.Struct)
		for i := 0; is && i < fields.NumFields(); i++ {
			field := taggedField{fields.Field(i), reflect.StructTag(fields.Tag(i))}
			name, _, _ := strings.Cut(field.tag.Get("json"), ",")
			if name == "" && !field.Embedded() {
				name = field.Name()
			}
			if !yield(name, field) {
				return
			}
		}
	}
}

func (r *reader) nameOr(of syntax.Value, unknown string) string {
	if name := r.text(of); name != "" {
		return name
	}
	if from, name := r.Outside(of.Expr); from == inWebhook && name == "HeaderID" {
		return "webhook_id"
	}
	return unknown
}

var idOf = regexp.MustCompile(`(?i)([a-z]+)[-_.]?id$`)

// example makes a key up, as "order-61" for order_id.
func example(name string) string {
	if of := idOf.FindStringSubmatch(name); of != nil {
		return strings.ToLower(of[1]) + "-61"
	}
	return ""
}

// scopeNames are words that tell whose keys these are.
var scopeNames = []struct {
	word  string
	scope design.Scope
}{{"tenant", design.Tenant}, {"account", design.Account}, {"customer", design.User}, {"user", design.User}}

// scopeOf reads the scope of a key from the names that it is made with.
func (r *reader) scopeOf(g *guard, of syntax.Value) {
	var said strings.Builder
	for _, one := range r.Origins(of) {
		if _, name := r.Outside(one.Expr); name == "Everyone" {
			g.Scope = fact(design.Everyone, r.at(of.Expr))
			return
		}
		if call, is := one.Expr.(*ast.CallExpr); is && len(call.Args) > 0 {
			said.WriteString(r.text(syntax.Value{Expr: call.Args[0], In: one.In}))
		}
	}
	for _, one := range r.Functions(of) {
		if declared, is := one.Node.(*ast.FuncDecl); is {
			said.WriteString(declared.Name.Name + " " + declared.Doc.Text())
		}
	}
	for _, one := range scopeNames {
		if strings.Contains(strings.ToLower(said.String()), one.word) {
			g.Scope = fact(one.scope, r.at(of.Expr))
			return
		}
	}
	g.Scope = design.Fact[design.Scope]{}
}

// fingerprint reads the fields of a dedup.Schema, which is the setting itself or makes it.
func (r *reader) fingerprint(g *guard, config syntax.Value) {
	value, set := r.set(config, "Fingerprint")
	if !set {
		if r.unset(config, "Fingerprint") {
			g.Fingerprint = known(false, "")
			if g.Kind == design.Message && g.Key.Known() && r.unset(config, "NoFingerprint") { // its payload is compared
				g.Fingerprint = known(true, "")
			}
		}
		return
	}
	g.Fingerprint = fact(true, r.at(value.Expr))
	schema, _ := r.made(value)
	if call, is := schema.Expr.(*ast.CallExpr); is && len(call.Args) > 0 {
		schema = syntax.Value{Expr: call.Args[0], In: schema.In}
	}
	if fields, set := r.set(schema, "Fields"); set {
		r.compared(g, fields)
	}
}

// compared notes the names of a list of dedup.Field.
func (r *reader) compared(g *guard, fields syntax.Value) {
	for _, one := range r.Elements(fields) {
		for _, name := range r.Field(one, "Name") {
			if text := r.text(name); text != "" {
				g.Compared = append(g.Compared, fact(text, r.at(name.Expr)))
			}
		}
	}
}
