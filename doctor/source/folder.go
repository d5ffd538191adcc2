package source

import (
	"go/ast"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

// The modules whose code is recognised.
const (
	oncebox   = "github.com/oncebox/oncebox"
	watermill = "github.com/ThreeDotsLabs/watermill"
)

// folder holds the non-test Go files of a directory.
type folder struct {
	syntax.Folder
	// joins means that the program has the handle of SQLStore.Joined.
	joins bool
}

// file is a parsed file with its imports.
type file struct{ syntax.File }

// hasService reports whether the file imports the root package.
func (f file) hasService() bool {
	return slices.Contains(slices.Collect(maps.Values(f.Imports)), oncebox)
}

// each visits every node of the folder.
func (in folder) each(visit func(f file, node ast.Node)) {
	for _, one := range in.Files {
		syntax.Each(one.File, func(node ast.Node) { visit(file{one}, node) })
	}
}

// some reports whether any node in the folder satisfies the predicate.
func (in folder) some(is func(f file, node ast.Node) bool) (found bool) {
	in.each(func(f file, node ast.Node) { found = found || is(f, node) })
	return found
}
