package main

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const module = "github.com/oncebox/oncebox"

// tree has the packages of the workspace, by folder.
type tree map[string]*pkg

// pkg is a folder with Go files.
type pkg struct {
	root, dir string
	tests     []string // the names of its tests, examples and fuzz targets
	files     []*ast.File
}

var testName = regexp.MustCompile(`^(Test|Example|Fuzz)([^a-z]|$)`)

// readTree parses the test files, and the other files of what is only there for tests. It calls no Go command, and so
// downloads no module.
func readTree(root, tags string) (tree, error) {
	found, built := make(tree), build.Default
	built.BuildTags = strings.Split(tags, ",")
	return found, fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch name := path.Base(file); {
		case err != nil:
			return err
		case entry.IsDir() && file != "." && (strings.ContainsAny(name[:1], "._") || name == "testdata" || slices.Contains(outside, file)):
			return fs.SkipDir
		case entry.IsDir() || path.Ext(file) != ".go":
			return nil
		}
		dir, isTest := path.Dir(file), strings.HasSuffix(file, "_test.go")
		if found[dir] == nil {
			found[dir] = &pkg{root: root, dir: dir}
		}
		if match, err := built.MatchFile(filepath.Join(root, dir), path.Base(file)); !match || !isTest && !within(dir, "test") {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		found[dir].files = append(found[dir].files, parsed)
		for _, declared := range parsed.Decls {
			if f, is := declared.(*ast.FuncDecl); is && isTest && f.Recv == nil && f.Name.Name != "TestMain" && testName.MatchString(f.Name.Name) {
				found[dir].tests = append(found[dir].tests, f.Name.Name)
			}
		}
		return nil
	})
}

// within reports whether a path is the folder, or lies in it.
func within(file, folder string) bool { return file == folder || strings.HasPrefix(file, folder+"/") }

// declaration is what the top-level declarations of one name mention.
type declaration struct {
	names, paths []string
}

// inputs returns the files and folders outside the package that its tests name, each with those tests: the pages that they
// read, and the programs that they build. A test names what it, TestMain or anything that they mention spells out. Of a
// path that ends in a variable, the constant beginning counts, so this errs towards too much.
func (pkg *pkg) inputs() map[string][]string {
	declared := pkg.declarations()
	inputs := make(map[string][]string)
	for _, test := range pkg.tests {
		seen := make(map[string]bool)
		for next := []string{test, "TestMain", "init"}; len(next) > 0; next = next[1:] {
			if one := declared[next[0]]; one != nil && !seen[next[0]] {
				seen[next[0]], next = true, append(next, one.names...)
				for _, input := range one.paths {
					if !slices.Contains(inputs[input], test) {
						inputs[input] = append(inputs[input], test)
					}
				}
			}
		}
	}
	return inputs
}

func (pkg *pkg) declarations() map[string]*declaration {
	nodes, constants := make(map[string][]ast.Node), make(map[string]ast.Expr)
	for _, file := range pkg.files {
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				nodes[node.Name.Name] = append(nodes[node.Name.Name], node)
				return false
			case *ast.GenDecl:
				for _, spec := range node.Specs {
					values, _ := spec.(*ast.ValueSpec)
					for i := 0; values != nil && i < len(values.Names) && len(values.Values) > 0; i++ {
						name, value := values.Names[i].Name, values.Values[min(i, len(values.Values)-1)]
						if node.Tok == token.CONST {
							constants[name] = value
						} else {
							nodes[name] = append(nodes[name], value)
						}
					}
				}
				return false
			}
			return true
		})
	}
	declared := make(map[string]*declaration)
	for name, all := range nodes {
		one := new(declaration)
		for _, node := range all {
			pkg.collect(one, node, constants)
		}
		declared[name] = one
	}
	return declared
}

// collect adds what a node mentions.
func (pkg *pkg) collect(to *declaration, node ast.Node, constants map[string]ast.Expr) {
	var folded token.Pos // where the last expression ends whose constant beginning was taken
	ast.Inspect(node, func(node ast.Node) bool {
		if name, is := node.(*ast.Ident); is {
			to.names = append(to.names, name.Name)
		}
		if expr, is := node.(ast.Expr); is && node.Pos() >= folded {
			if text, end := beginning(expr, constants); end.IsValid() {
				folded, to.paths = end, append(to.paths, pkg.resolve(text)...)
			}
		}
		return true
	})
}

// beginning returns the constant text that an expression begins with, and where that part ends; nowhere if there is none.
func beginning(expr ast.Expr, constants map[string]ast.Expr) (text string, end token.Pos) {
	var parts []ast.Expr
	between := ""
	switch expr := expr.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(expr.Value); err == nil {
			return text, expr.End()
		}
	case *ast.Ident:
		if text, end := beginning(constants[expr.Name], constants); end.IsValid() {
			return text, expr.End()
		}
	case *ast.BinaryExpr:
		parts = []ast.Expr{expr.X, expr.Y}
	case *ast.CallExpr:
		if called, is := expr.Fun.(*ast.SelectorExpr); is && called.Sel.Name == "Join" {
			parts, between = expr.Args, "/"
		}
	}
	for _, part := range parts {
		more, until := beginning(part, constants)
		if until.IsValid() {
			text, end = text+more+between, until
		}
		if until != part.End() {
			break
		}
	}
	return text, end
}

// resolve returns what a text names in the repository: as an import path, or from the package's folder or the top one. Of
// a path that leads nowhere, such as a pattern, the longest part that exists counts.
func (pkg *pkg) resolve(text string) (paths []string) {
	text, imported := strings.CutPrefix(text, module+"/")
	if strings.ContainsAny(text, " \n:") || path.IsAbs(text) || !imported && !strings.Contains(text, "/") && path.Ext(text) != ".md" {
		return nil
	}
	exists := func(file string) bool {
		_, err := os.Stat(filepath.Join(pkg.root, file))
		return err == nil && filepath.IsLocal(file)
	}
	file := path.Join(pkg.dir, text)
	if !strings.HasPrefix(text, ".") {
		if exists(path.Clean(text)) {
			paths = append(paths, path.Clean(text))
		}
		if !exists(file) {
			return paths
		}
	}
	for filepath.IsLocal(file) && !exists(file) {
		file = path.Dir(file)
	}
	if filepath.IsLocal(file) && file != "." {
		paths = append(paths, file)
	}
	return paths
}
