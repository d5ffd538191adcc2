package files

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
)

// long is how many lines of a file a document shows as a whole.
const long = 70

// show chooses what a document shows of a Go file: all, or the first of these declarations and others as
// long as there is room.
func (f *File) show(declarations ...string) {
	sets := token.NewFileSet()
	tree, err := parser.ParseFile(sets, f.Name, f.Content, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return // it was formatted before, so it is Go
	}
	if strings.Count(f.Content, "\n") <= long {
		above := tree.Imports[len(tree.Imports)-1].End()
		_, rest, _ := strings.Cut(f.Content[sets.Position(above).Offset:], ")\n\n")
		f.Shown = []string{rest}
		return
	}
	f.Long = true
	texts := make(map[string]string)
	for _, one := range tree.Decls {
		function, is := one.(*ast.FuncDecl)
		if !is {
			continue
		}
		begins := function.Pos()
		if function.Doc != nil {
			begins = function.Doc.Pos()
		}
		texts[function.Name.Name] = f.Content[sets.Position(begins).Offset:sets.Position(function.End()).Offset] + "\n"
	}
	room := long
	for _, name := range declarations {
		text := texts[name]
		if room -= strings.Count(text, "\n"); text != "" && (len(f.Shown) == 0 || room >= 0) {
			f.Shown = append(f.Shown, text)
		}
	}
}

// shown are the declarations of each Go file that tell most, of the costliest actions first.
func (b *builder) shown(file string) (names []string) {
	for _, one := range b.Parts {
		switch {
		case file == "protect.go" && one.Door == steps:
			names = append(names, one.Maker)
		case file == "protect.go":
			names = append(names, one.Ident)
		case file == "handlers_test.go":
			names = append(names, "Test"+one.Ident+"_TakesEffectOnce")
		}
	}
	if file == "duplicates_test.go" { // what comes many times at once
		names = []string{"playCrowd", "playRequests", "playWork", "playEvents", "play"}
	}
	return names
}
