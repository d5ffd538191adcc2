package program

import (
	"cmp"
	"go/ast"
	"go/types"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// messageType is a type whose tags, or whose oncebox.Type, name the key of its messages.
type messageType struct {
	name string
	// of is nil or invalid for a type of another module.
	of types.Type
	at document.Source
}

// typeAt is the type that an expression names.
func (r *reader) typeAt(kind ast.Expr) messageType {
	if pointer, is := kind.(*ast.StarExpr); is {
		kind = pointer.X
	}
	written := types.ExprString(kind)
	return messageType{cmp.Or(declaredName(r.Type(kind)), written[strings.LastIndexByte(written, '.')+1:]), r.Type(kind), r.at(kind)}
}

// takenBy is the type of a handler's parameter.
func (r *reader) takenBy(handler syntax.Value, place int) (found messageType) {
	for _, function := range r.runs(handler) {
		if kind := function.ParameterType(place); kind != nil {
			if batch, is := kind.(*ast.ArrayType); is {
				kind = batch.Elt
			}
			return r.typeAt(kind)
		}
	}
	return found
}

// typeOf is the type of a value that is published.
func (r *reader) typeOf(value syntax.Value) messageType {
	if name := declaredName(r.Type(value.Expr)); name != "" && !types.IsInterface(r.Type(value.Expr)) {
		return messageType{name: name, of: r.Type(value.Expr)}
	}
	one, _ := r.made(value)
	if literal, is := one.Expr.(*ast.CompositeLit); is && literal.Type != nil {
		return r.typeAt(literal.Type)
	}
	return messageType{}
}

// describe keeps an oncebox.Type.
func (r *reader) describe(description syntax.Value) {
	one, _ := r.made(description)
	if literal, is := one.Expr.(*ast.CompositeLit); is {
		if generic, is := literal.Type.(*ast.IndexExpr); is {
			r.described = append(r.described, describedType{r.typeAt(generic.Index).name, one})
		}
	}
}

type describedType struct {
	name        string
	description syntax.Value
}

// said returns the field of an oncebox.Type that replaces a type's tags.
func (r *reader) said(of messageType, field string) (syntax.Value, bool) {
	for _, one := range r.described {
		if one.name == of.name { // the arguments of another module's generic type are not resolved
			return r.set(one.description, field)
		}
	}
	return syntax.Value{}, false
}

func bareType(kind types.Type) types.Type {
	if pointer, is := kind.(*types.Pointer); is {
		return pointer.Elem()
	}
	return kind
}

// tagged returns the JSON paths of the fields with a word in their tag "once", in the order of a key's parts.
func (r *reader) tagged(kind types.Type, word string, depth int) (paths []design.Fact[string]) {
	const deepest = 5
	for name, field := range jsonFields(kind) {
		words, has := field.tag.Lookup("once")
		if slices.Contains(strings.Split(strings.NewReplacer(" ", "", "key=sure", "key").Replace(words), ","), word) {
			paths = append(paths, fact(name, r.at(&ast.Ident{NamePos: field.Pos()})))
		}
		onlyRenamed := strings.Count(words, "was=") == strings.Count(words, ",")+1
		if has && !onlyRenamed || name == "-" || depth == deepest || !field.Exported() && !field.Embedded() {
			continue
		}
		for _, below := range r.tagged(field.Type(), word, depth+1) {
			below.Is = strings.TrimPrefix(name+"."+below.Is, ".")
			paths = append(paths, below)
		}
	}
	slices.SortFunc(paths, func(a, b design.Fact[string]) int { return cmp.Compare(a.Is, b.Is) })
	return paths
}

// returned describes what a function of an oncebox.Type returns: its expressions, or else its name.
func (r *reader) returned(function syntax.Value) (all []design.Fact[string]) {
	for _, one := range r.Functions(function) {
		if one.Body() == nil {
			continue
		}
		if results := r.Results(one, 0); len(results) == 1 {
			parts := []ast.Expr{results[0].Expr}
			if list, is := parts[0].(*ast.CompositeLit); is && len(list.Elts) > 0 {
				parts = list.Elts
			}
			for _, part := range parts {
				all = append(all, fact(types.ExprString(part), r.at(part)))
			}
		}
	}
	if len(all) == 0 {
		all = append(all, fact(types.ExprString(function.Expr), r.at(function.Expr)))
	}
	return all
}

// parts are the fields that a type has for one purpose: "Key", "Same" or "Order". fromTags is false if its description
// gives them.
func (r *reader) parts(of messageType, purpose string) (all []design.Fact[string], fromTags bool) {
	if function, set := r.said(of, purpose); set {
		return r.returned(function), false
	}
	return r.tagged(of.of, strings.ToLower(purpose), 0), true
}

func joined(parts []design.Fact[string]) (all design.Fact[string]) {
	for _, one := range parts {
		join(&all, one)
	}
	return all
}

// keyedByTypes gives a consumer the key and the fingerprint of its types, unless its settings have their own.
func (r *reader) keyedByTypes(g *guard, all []messageType) {
	all = slices.DeleteFunc(all, func(one messageType) bool { return one.name == "Message" && declaredName(one.of) == "" }) // as they came
	for _, one := range all {
		if one.name != "" && !slices.Contains(g.Types, one.name) {
			g.Types = append(g.Types, one.name)
		}
	}
	if len(all) > 0 && r.unset(r.settingsOf(g), "Key") {
		if r.keyOfTypes(g, all); g.Scope.Known() && !slices.Contains([]string{"Events", "EventGroups", "Commands"}, syntax.Method(g.made)) {
			g.ByType = true
		}
	}
	if len(all) > 0 && r.unset(r.settingsOf(g), "Fingerprint") {
		r.fingerprintOfTypes(g, all)
	}
}

func (r *reader) keyOfTypes(g *guard, all []messageType) {
	var key design.Fact[design.Key]
	var each []string
	alike := true
	for _, one := range all {
		parts, fromTags := r.parts(one, "Key")
		if len(parts) == 0 {
			return // it can't be seen
		}
		own := design.Key{How: joined(parts).Is, By: design.Server}
		each = append(each, own.How+" of "+one.name)
		if fromTags {
			own.How, own.Example = "JSON "+own.How, example(parts[0].Is)
		}
		alike = alike && (!key.Known() || key.Is == own)
		key = fact(own, append(key.From, joined(parts).From...)...)
	}
	if !alike {
		key.Is = design.Key{How: strings.Join(each, "; "), By: design.Server}
	}
	g.Key, g.Scope = key, fact(design.Everyone, key.From...)
	if tenant, set := r.said(all[0], "Tenant"); set { // then all types have one
		g.Scope = fact(design.Tenant, r.at(tenant.Expr))
	}
}

func (r *reader) fingerprintOfTypes(g *guard, all []messageType) {
	var compared, without []design.Fact[string]
	for _, one := range all {
		parts, _ := r.parts(one, "Same")
		if _, waived := r.said(one, "NoFingerprint"); waived || len(r.tagged(one.of, "nofingerprint", 0)) > 0 && len(parts) == 0 {
			without = append(without, fact("nothing in "+one.name, one.at))
			continue
		}
		if len(parts) == 0 {
			g.Fingerprint = design.Fact[bool]{} // it can't be seen
			return
		}
		for _, part := range parts {
			if !slices.ContainsFunc(compared, func(known design.Fact[string]) bool { return known.Is == part.Is }) {
				compared = append(compared, part)
			}
		}
	}
	if len(compared) == 0 {
		g.Fingerprint = fact(false, joined(without).From...)
		return
	}
	g.Compared, g.Fingerprint = slices.Concat(compared, without), fact(true, joined(compared).From...)
}

// typedMessage reads the topic, the value and the edits that are given to oncebox.Publish.
func (r *reader) typedMessage(args []ast.Expr, in *syntax.Frame) design.Publication {
	of := r.typeOf(syntax.Value{Expr: args[1], In: in})
	found := design.Publication{Topic: r.text(syntax.Value{Expr: args[0], In: in}), Type: of.name, Via: design.Outbox}
	parts, _ := r.parts(of, "Order")
	if len(parts) == 0 {
		parts, _ = r.parts(of, "Key")
	}
	if found.Order = joined(parts).Is; len(parts) == 0 && declaredName(of.of) != "" {
		found.Order = design.Unordered
	}
	for _, edit := range args[2:] {
		functions := r.Functions(syntax.Value{Expr: edit, In: in})
		if len(functions) != 1 || functions[0].Body() == nil {
			found.Order = ""
		} else if key, touched := r.assigned(functions[0], "Key"); key.Expr != nil {
			found.Order = r.orderOf(key)
		} else if touched {
			found.Order = ""
		}
	}
	return found
}
