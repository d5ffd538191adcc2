package syntax_test

import (
	"go/ast"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

const program = `package main

import (
	"os"

	"example.com/shop/names"
	"github.com/some/go-where"
)

type base struct{ name string }

func (b base) full(end string) string { return b.name + "." + end }

type shop struct {
	base
	later string
}

func open(name string) (*shop, error) {
	s := &shop{base: base{name}}
	s.later = "later"
	return s, nil
}

func must[T any](value T, err error) T { return value }

func pick(of ...string) string { return of[0] }

func change(name string) {
	told(name) //
	name += "!"
}

func main() {
	change("name")
	s := must(open("books"))
	told(s.name)                   // books
	told(s.full("orders"))         // books.orders
	told(s.later)                  // later
	told(names.Queue + "-x")       // queue-x
	told(names.Of("it"))           // of it
	told(os.Getenv("A") + "-end")  // …-end
	told(os.Getenv("A"))           //
	told(where.Constant)           //
	told("a" + "b")                // ab
	one := "one"
	if s.name == "" {
		one = "other"
	}
	told(one)                      //
	var maybe string
	if one == "" {
		maybe = "maybe"
	}
	told(maybe)                    //
	given := "set at run time"
	where.Fill(&given)
	told(given)                    //
	again := "x"
	again = again + "x"
	told(again)                    //
	told(map[string]string{"k": "v"}["k"]) // v
	told(func() string { return "called" }()) // called
}
`

func TestProgram_TextIsWhatEachCallIsGiven(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	write("go.mod", "module example.com/shop\n")
	write("names/names.go", "package names\n\nconst Queue = \"queue\"\n\nfunc Of(name string) string { return \"of \" + name }\n")
	write("main.go", program)
	read, err := syntax.Load(dir)
	require.NoError(t, err)
	lines, told := strings.Split(program, "\n"), 0
	for _, in := range read.Packages {
		require.Equal(t, in.Name == "main", in.Asked)
		for _, f := range in.Files {
			syntax.Each(f.File, func(node ast.Node) {
				call, is := node.(*ast.CallExpr)
				if !is || len(call.Args) != 1 {
					return
				}
				if name, is := call.Fun.(*ast.Ident); is && name.Name == "told" {
					_, line := read.Place(call)
					_, expected, _ := strings.Cut(lines[line-1], "//")
					require.Equal(t, strings.TrimSpace(expected), read.Text(syntax.Value{Expr: call.Args[0]}), lines[line-1])
					told++
				}
			})
		}
	}
	require.Equal(t, strings.Count(program, "told("), told)
}

func TestProgram_OneWayForEachCaller(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
func add(kind, name string) { print(kind + name) }
func each(kind string) {
	for _, name := range []string{"a", "b"} {
		add(kind, name)
	}
}
func main() { each("x"); each("y"); add("z", "c") }
`), 0o600))
	read, err := syntax.Load(dir)
	require.NoError(t, err)
	syntax.Each(read.Packages[0].Files[0].File, func(node ast.Node) {
		if call, is := node.(*ast.CallExpr); is && len(call.Args) == 1 {
			if name := call.Fun.(*ast.Ident).Name; name == "print" {
				require.Equal(t, []string{"xa", "xb", "ya", "yb", "zc"}, syntax.Vary(read, func(in *syntax.Frame) string {
					return read.Text(syntax.Value{Expr: call.Args[0], In: in})
				}))
			}
		}
	})
}
