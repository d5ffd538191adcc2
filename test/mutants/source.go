package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
)

// tags are the build tags of every build.
const tags = "-tags=failpoint"

// pkg is a package of the product, parsed and type-checked.
type pkg struct {
	dir      string
	files    []*file
	set      *token.FileSet
	importer types.Importer
	checked  *types.Package
	info     types.Info
}

type file struct {
	pkg  *pkg
	path string
	text string
	tree *ast.File
}

// load reads the packages in some folders.
func load(ctx context.Context, dirs []string) ([]*pkg, error) {
	args := []string{"list", tags, "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles"}
	for _, dir := range dirs {
		args = append(args, "./"+dir)
	}
	out, err := output(exec.CommandContext(ctx, "go", args...))
	if err != nil {
		return nil, err
	}
	exports, names := make(map[string]string), make(map[string][]string)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var listed struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := decoder.Decode(&listed); err != nil {
			return nil, err
		}
		exports[listed.ImportPath], names[listed.Dir] = listed.Export, listed.GoFiles
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	set := token.NewFileSet()
	imports := importer.ForCompiler(set, "gc", func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) })
	var all []*pkg
	for _, dir := range dirs {
		p := &pkg{dir: dir, set: set, importer: imports}
		if err := p.read(names[path.Join(root, dir)]); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (p *pkg) read(names []string) (err error) {
	var trees []*ast.File
	for _, name := range names {
		f := &file{pkg: p, path: path.Join(p.dir, name)}
		text, err := os.ReadFile(f.path)
		if err != nil {
			return err
		}
		if f.tree, err = parser.ParseFile(p.set, f.path, text, parser.SkipObjectResolution); err != nil {
			return err
		}
		f.text, p.files, trees = string(text), append(p.files, f), append(trees, f.tree)
	}
	p.info.Types = make(map[ast.Expr]types.TypeAndValue)
	p.checked, err = (&types.Config{Importer: p.importer}).Check(p.dir, p.set, trees, &p.info)
	return err
}

// compiles reports whether the package would compile with another text in this file.
func (f *file) compiles(text string) bool {
	p := f.pkg
	tree, err := parser.ParseFile(p.set, f.path, text, parser.SkipObjectResolution)
	if err != nil {
		return false
	}
	trees := []*ast.File{tree}
	for _, other := range slices.DeleteFunc(slices.Clone(p.files), func(other *file) bool { return other == f }) {
		trees = append(trees, other.tree)
	}
	_, err = (&types.Config{Importer: p.importer}).Check(p.dir, p.set, trees, nil)
	return err == nil
}

func (f *file) offset(pos token.Pos) int { return f.pkg.set.File(pos).Offset(pos) }

// output runs a command. An error includes what it has complained of.
func output(command *exec.Cmd) ([]byte, error) {
	var complaints bytes.Buffer
	command.Stderr = &complaints
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s%s", command, err, out, &complaints)
	}
	return out, nil
}
