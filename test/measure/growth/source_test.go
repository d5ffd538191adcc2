package growth_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// template is a statement of the store, or a part of one, as its source has it.
type template struct {
	name   string   // of its package and declaration
	pieces []string // what stands between its placeholders
}

var (
	usesTable   = regexp.MustCompile(`(FROM|JOIN|UPDATE|INTO|USING) (oncebox\.|\{\w+\})`)
	placeholder = regexp.MustCompile(`\$+[a-z]+(\(\w+\))?|asked\.claim_id|inbox_ring|outbox_slot|remains|numbered|'id'|\(id\)|\{\w+\}|%\S+|\?`)
)

// fit returns how much of sql the template spells out, or 0 if it is not in it.
func (p template) fit(sql string) (length int) {
	for _, piece := range p.pieces {
		var found bool
		if _, sql, found = strings.Cut(sql, piece); !found {
			return 0
		}
		length += len(piece)
	}
	return length
}

// declaration is a constant, variable or function of the store.
type declaration struct {
	name string
	node ast.Node
}

// source is the store's code.
type source struct {
	all    []declaration
	values map[string]ast.Expr
}

// templates returns each text in the source of the store and of the SQL broker that names one of their tables.
func templates(t *testing.T) (found []template) {
	s := source{values: make(map[string]ast.Expr)}
	for _, dir := range []string{"../../../store/postgres", "../../../consumer/sqlqueue", "../../../internal/pgshared/streams"} {
		require.NoError(t, filepath.WalkDir(dir, s.read))
	}
	for _, one := range s.all {
		pkg, _, _ := strings.Cut(one.name, ".")
		ast.Inspect(one.node, func(node ast.Node) bool {
			switch node.(type) {
			case *ast.BasicLit, *ast.BinaryExpr:
				if text := s.text(pkg, node); usesTable.MatchString(text) {
					found = append(found, template{one.name, placeholder.Split(text, -1)})
					return false
				}
			}
			return true
		})
	}
	require.Greater(t, len(found), 100)
	return found
}

func (s *source) read(path string, _ fs.DirEntry, err error) error {
	if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			s.all = append(s.all, declaration{file.Name.Name + "." + node.Name.Name, node})
			if name := file.Name.Name + "." + node.Name.Name; name == "streams.Unread" { // its callers name no table themselves
				s.values[name] = node.Body.List[0].(*ast.ReturnStmt).Results[0]
			}
		case *ast.ValueSpec:
			for i, value := range node.Values {
				name := file.Name.Name + "." + node.Names[i].Name
				s.all, s.values[name] = append(s.all, declaration{name, value}), value
			}
		default:
			return true
		}
		return false
	})
	return nil
}

// text evaluates a sum of strings. What it can't know becomes a placeholder.
func (s *source) text(pkg string, node ast.Node) string {
	switch node := node.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(node.Value) // a number has none
		return text
	case *ast.BinaryExpr:
		return s.text(pkg, node.X) + s.text(pkg, node.Y)
	case *ast.CallExpr:
		return s.text(pkg, node.Fun)
	case *ast.Ident:
		return s.text(pkg, s.values[pkg+"."+node.Name])
	case *ast.SelectorExpr:
		if other, is := node.X.(*ast.Ident); is {
			return s.text(other.Name, node.Sel)
		}
	}
	return "?"
}
