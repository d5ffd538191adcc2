package syntax

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Folder holds the Go files of a folder, without tests.
type Folder struct {
	Positions *token.FileSet
	Files     []File
}

// Expand returns the folder or, if name ends in "/...", all folders at and below it. Like the go command, it skips
// vendor, testdata, and names that begin with a dot or an underscore.
func Expand(name string) (dirs []string, err error) {
	root, below := strings.CutSuffix(filepath.ToSlash(name), "/...")
	if name == "..." {
		root, below = ".", true
	}
	if !below {
		if about, err := os.Stat(name); err == nil && !about.IsDir() {
			return nil, fmt.Errorf("%s is a file: name its folder", name)
		}
		return []string{filepath.Clean(name)}, nil
	}
	err = filepath.WalkDir(filepath.Clean(root), func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		name := entry.Name()
		if dir != filepath.Clean(root) && (name == "vendor" || name == "testdata" || name[0] == '.' || name[0] == '_') {
			return filepath.SkipDir
		}
		dirs = append(dirs, dir)
		return nil
	})
	return dirs, err
}

// Parse parses the files of a folder. If one fails, it returns an error along with the others.
func Parse(positions *token.FileSet, dir string) (Folder, error) {
	in := Folder{Positions: positions}
	entries, err := os.ReadDir(dir)
	failed := []error{err}
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || name[0] == '.' || name[0] == '_' {
			continue
		}
		syntax, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		in.Files = append(in.Files, newFile(syntax))
	}
	return in, errors.Join(failed...)
}
