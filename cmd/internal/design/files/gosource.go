package files

import (
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
)

const module = "github.com/oncebox/oncebox"

// packages are those that the files may import.
var packages = []string{
	"cmp", "context", "crypto/rand", "encoding/json", "errors", "fmt", "io", "log/slog", "net/http", "net/http/httptest", "slices", "strings", "sync", "sync/atomic", "testing", "time",
	"github.com/ThreeDotsLabs/watermill", "github.com/ThreeDotsLabs/watermill/message", "github.com/jackc/pgx/v5",
	module + "/consumer", module + "/consumer/consumertest", module + "/consumer/httpguard", module + "/consumer/webhook", module + "/dedup",
	module + "/dedup/provider", module + "/outbox", module + "/saga", module + "/store", module + "/store/postgres",
}

// reserved can't be the name of a package: words of Go, and packages that it imports.
var reserved = func() map[string]bool {
	all := map[string]bool{"main": true, "init": true}
	for word := token.BREAK; word <= token.VAR; word++ {
		all[word.String()] = true
	}
	for _, one := range packages {
		all[called(one)] = true
	}
	return all
}()

// called is the name of a package by its path.
func called(path_ string) string {
	if path.Base(path_) == "v5" {
		path_ = path.Dir(path_)
	}
	return path.Base(path_)
}

// finish adds the package clause and imports to each body, and renames identifiers that clash with existing files.
func (n neighbours) finish(bodies map[string]string) error {
	parsed := make(map[string]*ast.File, len(bodies))
	sets := token.NewFileSet()
	renamed := make(map[string]string)
	for file, body := range bodies {
		tree, err := parser.ParseFile(sets, file, "package "+n.name+"\n"+body, parser.SkipObjectResolution)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		parsed[file] = tree
		for own := range declared(tree) {
			for free := own; n.declared[free] || n.imported[free]; renamed[own] = free {
				free += "Once"
			}
		}
	}
	for _, one := range packages {
		if own := called(one); n.declared[own] {
			renamed[own] = "once" + own
		}
	}
	for file, tree := range parsed {
		source, err := format.Source([]byte("package " + n.name + "\n\n" + imports(tree, renamed) + rename(sets, tree, bodies[file], len("package "+n.name+"\n"), renamed)))
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		bodies[file] = string(source)
	}
	return nil
}

// imports are those that a file needs: the standard library, others, oncebox.
func imports(file *ast.File, renamed map[string]string) string {
	used := make(map[string]bool)
	ast.Inspect(file, func(node ast.Node) bool {
		if selector, is := node.(*ast.SelectorExpr); is {
			if of, is := selector.X.(*ast.Ident); is {
				used[of.Name] = true
			}
		}
		return true
	})
	var groups [3]string
	for _, one := range packages {
		if !used[called(one)] {
			continue
		}
		group := 0
		if strings.HasPrefix(one, module) {
			group = 2
		} else if strings.Contains(one, ".") {
			group = 1
		}
		groups[group] += fmt.Sprintf("%s %q\n", renamed[called(one)], one)
	}
	return "import (\n" + strings.Join(groups[:], "\n") + ")\n\n"
}

// rename returns the text of a file with other names. What stands behind a dot belongs to something else.
func rename(sets *token.FileSet, file *ast.File, body string, begins int, renamed map[string]string) string {
	members := make(map[*ast.Ident]bool)
	var found []*ast.Ident
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			members[node.Sel] = true
		case *ast.Ident:
			if renamed[node.Name] != "" && node != file.Name && !members[node] {
				found = append(found, node)
			}
		}
		return true
	})
	slices.SortFunc(found, func(a, b *ast.Ident) int { return int(b.Pos() - a.Pos()) })
	for _, one := range found {
		at := sets.Position(one.Pos()).Offset - begins
		body = body[:at] + renamed[one.Name] + body[at+len(one.Name):]
	}
	return body
}
