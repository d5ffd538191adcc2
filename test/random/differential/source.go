package main

import (
	"embed"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed steps.go wrappers.go options.go forms.go whole.go schemas.go faults.go flow.go encrypted.go expiry.go
var tableFiles embed.FS

// entry is the text of an entry in a table, and the body of its field run, if it has one.
type entry struct{ text, body string }

// entries are read from the files of the tables, so that what is printed is what has run. The first string in an
// entry is its name.
var entries = sync.OnceValue(func() map[string]entry {
	found := map[string]entry{}
	files, _ := tableFiles.ReadDir(".") // they are embedded, and they compile
	for _, one := range files {
		text, _ := tableFiles.ReadFile(one.Name())
		file, _ := parser.ParseFile(token.NewFileSet(), one.Name(), text, 0)
		between := func(from, to token.Pos) string { return string(text[from-file.FileStart : to-file.FileStart]) }
		ast.Inspect(file, func(node ast.Node) bool {
			table, is := node.(*ast.CompositeLit)
			if !is || table.Type == nil || !strings.HasPrefix(between(table.Type.Pos(), table.Type.End()), "[]*") {
				return true
			}
			for _, element := range table.Elts {
				name, made := "", entry{text: between(element.Pos(), element.End())}
				for node := range ast.Preorder(element) {
					switch node := node.(type) {
					case *ast.BasicLit:
						if name == "" {
							name, _ = strconv.Unquote(node.Value)
						}
					case *ast.KeyValueExpr:
						if run, is := node.Value.(*ast.FuncLit); is && fmt.Sprint(node.Key) == "run" {
							made.body = strings.TrimSpace(between(run.Body.Lbrace+1, run.Body.Rbrace))
						}
					}
				}
				found[name] = made
			}
			return false
		})
	}
	return found
})

// source returns the program as Go, in the terms of this package.
func (p program) source() string {
	var out strings.Builder
	out.WriteString("func handle(ctx context.Context, t *turn) error {\n")
	for _, one := range p.lines {
		body := "// " + one.step.name + "\n" + entries()[one.step.name].body
		for _, around := range slices.Backward(one.around) {
			body = fmt.Sprintf("step := func(ctx context.Context) error {\n%s\n}\n// %s\n%s", body, around.name, entries()[around.name].body)
		}
		call := fmt.Sprintf("if err := func() error {\n%s\n}(); err != nil {\nreturn err\n}\n", body)
		if one.only != "" {
			call = fmt.Sprintf("if strings.Contains(t.msg.Metadata.Get(\"marks\"), %q) {\n%s}\n", one.only, call)
		}
		out.WriteString(call)
	}
	out.WriteString("return nil\n}\n\nvar wired = []*option{\n")
	for _, one := range p.options {
		out.WriteString(entries()[one.name].text + ",\n")
	}
	out.WriteString("}\n\nvar orders = []order{")
	for _, one := range p.orders {
		fmt.Fprintf(&out, "{%d, %q}, ", one.number, one.marks)
	}
	out.WriteString("}\n")
	formatted, err := format.Source([]byte(out.String()))
	if err != nil {
		return fmt.Sprintf("%s// %v\n", &out, err)
	}
	return string(formatted)
}
