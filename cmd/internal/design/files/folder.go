package files

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// neighbours describes the Go files already in the output folder.
type neighbours struct {
	name string // of the package; empty without any
	// declared are names of the package, imported those that single files have for others.
	declared, imported map[string]bool
}

// lookAround reads the Go files of a folder, but for those that are to be written. A folder that is not
// there is an empty one.
func lookAround(folder string, written []string) (neighbours, error) {
	n := neighbours{declared: make(map[string]bool), imported: make(map[string]bool)}
	if folder == "" {
		return n, nil
	}
	entries, err := os.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	} else if err != nil {
		return n, err
	}
	for _, entry := range entries {
		if entry.IsDir() || path.Ext(entry.Name()) != ".go" || slices.Contains(written, entry.Name()) {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(folder, entry.Name()), nil, parser.SkipObjectResolution)
		if err != nil {
			return n, fmt.Errorf("read the existing package: %w", err)
		}
		n.add(file)
	}
	return n, nil
}

func (n *neighbours) add(file *ast.File) {
	if name := file.Name.Name; n.name == "" || !strings.HasSuffix(name, "_test") {
		n.name = strings.TrimSuffix(name, "_test")
	}
	for _, one := range file.Imports {
		from, _ := strconv.Unquote(one.Path.Value)
		n.imported[path.Base(from)] = true
		if one.Name != nil {
			n.imported[one.Name.Name] = true
		}
	}
	for name := range declared(file) {
		n.declared[name] = true
	}
}

// declared are the names that a file gives to its package.
func declared(file *ast.File) map[string]bool {
	names := make(map[string]bool)
	for _, one := range file.Decls {
		switch one := one.(type) {
		case *ast.FuncDecl:
			if one.Recv == nil {
				names[one.Name.Name] = true
			}
		case *ast.GenDecl:
			for _, spec := range one.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					names[spec.Name.Name] = true
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						names[name.Name] = true
					}
				}
			}
		}
	}
	return names
}
