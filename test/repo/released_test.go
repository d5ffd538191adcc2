package repo_test

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// released lists what programs may use since the last release, a line each. `make release` writes it anew.
const released = "test/repo/testdata/released.txt"

// What a program was written against stays: each type, function, argument and field, as it was.
func TestReleased_ProgramsStillCompile(t *testing.T) {
	t.Parallel()
	now := exported(t)
	if os.Getenv("RELEASE") != "" {
		require.NoError(t, os.WriteFile(released, []byte(strings.Join(now, "\n")+"\n"), 0o644))
	}
	before, err := os.ReadFile(released)
	require.NoError(t, err)
	for line := range strings.Lines(string(before)) {
		if line = strings.TrimSpace(line); !slices.Contains(now, line) {
			t.Errorf("gone since the release: %s", line)
		}
	}
}

// exported lists the library's packages as programs see them.
func exported(t *testing.T) []string {
	t.Helper()
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Name}} {{.Export}}", "./...")
	list.Stderr = os.Stderr
	listed, err := list.Output()
	require.NoError(t, err)
	files, ours := map[string]string{}, []string{}
	for line := range strings.Lines(string(listed)) {
		var path, name, file string
		_, _ = fmt.Sscan(line, &path, &name, &file) // unsafe has no file
		files[path] = file
		if strings.HasPrefix(path, module) && !strings.Contains(path, "/internal") && name != "main" {
			ours = append(ours, path)
		}
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	var lines []string
	for _, path := range ours {
		pkg, err := compiled.Import(path)
		require.NoError(t, err)
		for _, name := range pkg.Scope().Names() {
			if object := pkg.Scope().Lookup(name); object.Exported() {
				lines = append(lines, describe(object)...)
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// describe has a line for the object itself, and one for each field and method that it promises.
func describe(object types.Object) []string {
	path := strings.TrimPrefix(object.Pkg().Path(), module+"/")
	line := func(rest string) string { return path + ": " + rest }
	named, isType := object.(*types.TypeName)
	if !isType {
		kind := strings.Fields(object.String())[0] // const, var or func
		return []string{line(fmt.Sprintf("%s %s %s", kind, object.Name(), spell(object.Type())))}
	}
	if named.IsAlias() {
		return []string{line(fmt.Sprintf("type %s = %s", named.Name(), spell(types.Unalias(named.Type()))))}
	}
	var lines []string
	switch under := named.Type().Underlying().(type) {
	case *types.Struct:
		lines = append(lines, line("type "+named.Name()+" struct"))
		for field := range under.Fields() {
			if field.Exported() {
				lines = append(lines, line(fmt.Sprintf("%s.%s %s", named.Name(), field.Name(), spell(field.Type()))))
			}
		}
	case *types.Interface: // as a whole: who implements it would miss a new method
		var methods []string
		for method := range under.Methods() {
			methods = append(methods, method.Name()+" "+spell(method.Type()))
		}
		return []string{line(fmt.Sprintf("type %s interface{%s}", named.Name(), strings.Join(methods, "; ")))}
	default:
		lines = append(lines, line(fmt.Sprintf("type %s %s", named.Name(), spell(under))))
	}
	for method := range types.NewMethodSet(types.NewPointer(named.Type())).Methods() {
		if method.Obj().Exported() {
			lines = append(lines, line(fmt.Sprintf("%s.%s %s", named.Name(), method.Obj().Name(), spell(method.Type()))))
		}
	}
	return lines
}

// spell writes a type without the names of arguments, which callers don't use.
func spell(typ types.Type) string {
	within := func(pkg *types.Package) string { return strings.TrimPrefix(pkg.Path(), module+"/") }
	signature, isFunc := typ.(*types.Signature)
	if !isFunc {
		return types.TypeString(typ, within)
	}
	list := func(tuple *types.Tuple) string {
		var all []string
		for each := range tuple.Variables() {
			all = append(all, types.TypeString(each.Type(), within))
		}
		return "(" + strings.Join(all, ", ") + ")"
	}
	text := "func" + list(signature.Params()) + " " + list(signature.Results())
	if signature.Variadic() {
		text += " variadic"
	}
	return text
}
