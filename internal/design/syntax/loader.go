package syntax

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// apart lists modules that count as external even in their own repositories, so that a search for calls to them does
// not descend into them.
var apart = []string{"github.com/oncebox/oncebox", "github.com/ThreeDotsLabs/watermill"}

type loader struct {
	program *Program
	modules map[string]string     // folders by module
	read    map[string][]*Package // by folder
	failed  []error
}

// findModule looks for the go.mod of a folder with Go files.
func (l *loader) findModule(dir string) {
	if files, _ := filepath.Glob(filepath.Join(dir, "*.go")); len(files) == 0 {
		return // without a module its packages don't find one another
	}
	if module, up := ModuleOf(dir); module != "" {
		l.modules[module] = filepath.Join(dir, up)
	}
}

// module returns the longest module that has a package, and its folder.
func (l *loader) module(from string) (module, dir string) {
	for name, at := range l.modules {
		if Within(from, name) && len(name) > len(module) {
			module, dir = name, at
		}
	}
	return module, dir
}

// path is what others import a folder by.
func (l *loader) path(dir string) string {
	found := filepath.ToSlash(dir)
	longest := -1
	for module, at := range l.modules {
		if below, err := filepath.Rel(at, dir); err == nil && !strings.HasPrefix(below, "..") && len(at) > longest {
			longest, found = len(at), path.Join(module, filepath.ToSlash(below))
		}
	}
	return found
}

// parse returns the packages of a folder: one, but for files that are run alone.
func (l *loader) parse(dir string) []*Package {
	if found, known := l.read[dir]; known {
		return found
	}
	folder, err := Parse(l.program.Positions, dir)
	if err != nil {
		l.failed = append(l.failed, err)
	}
	byName := make(map[string]*Package)
	for _, one := range folder.Files {
		in := byName[one.Name.Name]
		if in == nil {
			in = &Package{Path: l.path(dir), Name: one.Name.Name, Dir: filepath.ToSlash(dir)}
			byName[in.Name] = in
			l.read[dir] = append(l.read[dir], in)
			l.program.Packages = append(l.program.Packages, in)
		}
		one.nameImports()
		in.Files = append(in.Files, one)
	}
	if l.read[dir] == nil {
		l.read[dir] = []*Package{}
	}
	return l.read[dir]
}

// check finds out what the names in a package stand for.
func (l *loader) check(one *Package) *types.Package {
	if one.types != nil {
		return one.types
	}
	one.types = types.NewPackage(one.Path, one.Name) // an import cycle ends here
	config := types.Config{Importer: l, Error: func(error) {}, FakeImportC: true, DisableUnusedImportCheck: true}
	var files []*ast.File
	for _, f := range one.Files {
		files = append(files, f.File)
	}
	one.types, _ = config.Check(one.Path, l.program.Positions, files, l.program.info)
	return one.types
}

var errOutside = errors.New("package of another module")

// Import gives packages of the program, and what is needed of the standard library. After an error the
// type checker goes on with an empty package.
func (l *loader) Import(from string) (*types.Package, error) {
	if known := standard()[from]; known != nil {
		return known, nil
	}
	module, dir := l.module(from)
	if module == "" || slices.Contains(apart, module) {
		return nil, errOutside
	}
	for _, one := range l.parse(filepath.Join(dir, strings.TrimPrefix(from, module))) {
		if one.Name != "main" {
			return l.check(one), nil
		}
	}
	return nil, errOutside
}

// standard has the constants by which programs set times and routes.
var standard = sync.OnceValue(func() map[string]*types.Package {
	known := make(map[string]*types.Package)
	for from, text := range map[string]string{
		"time": `package time
type Duration int64
const (Nanosecond Duration = 1; Microsecond = 1000 * Nanosecond; Millisecond = 1000 * Microsecond; Second = 1000 * Millisecond; Minute = 60 * Second; Hour = 60 * Minute)`,
		"net/http": `package http
const (MethodGet = "GET"; MethodHead = "HEAD"; MethodPost = "POST"; MethodPut = "PUT"; MethodPatch = "PATCH"; MethodDelete = "DELETE")`,
	} {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, from, text, parser.SkipObjectResolution)
		if err != nil {
			panic(err) // the text is above
		}
		known[from], _ = new(types.Config).Check(from, positions, []*ast.File{file}, nil)
	}
	return known
})

var suffix = regexp.MustCompile(`[.-]v\d+$`)

// nameImports gives each import the name that the file uses. What a package is called is in its files,
// which are not at hand: of the names that its path suggests it is the one that the file has.
func (f File) nameImports() {
	used := make(map[string]bool)
	Each(f.File, func(node ast.Node) {
		if selector, is := node.(*ast.SelectorExpr); is {
			if owner, is := selector.X.(*ast.Ident); is {
				used[owner.Name] = true
			}
		}
	})
	for _, one := range f.File.Imports {
		from, err := strconv.Unquote(one.Path.Value)
		if err != nil || one.Name != nil {
			continue
		}
		name := path.Base(from)
		if version.MatchString(name) && from != name {
			name = path.Base(path.Dir(from))
		}
		name = suffix.ReplaceAllString(name, "")
		bare := strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(name, "go-"), "-go"), ".go")
		for _, candidate := range []string{name, bare, strings.ReplaceAll(bare, "-", ""), strings.ReplaceAll(bare, "-", "_"), bare[strings.LastIndexByte(bare, '-')+1:], strings.TrimPrefix(bare, "go")} {
			if used[candidate] {
				one.Name = &ast.Ident{NamePos: one.Path.Pos(), Name: candidate}
				f.Imports[candidate] = from
				break
			}
		}
	}
}
