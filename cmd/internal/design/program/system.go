package program

import (
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/syntax"
)

var version = regexp.MustCompile(`^v\d+$`)

// system is what people would call a module that was read as a whole, by the end of its path: "Book shop" for
// "example.com/book-shop/v2".
func system(folders []string) design.Fact[string] {
	if len(folders) != 1 {
		return design.Fact[string]{}
	}
	root := filepath.Clean(strings.TrimSuffix(filepath.ToSlash(folders[0]), "..."))
	module, up := syntax.ModuleOf(root)
	if module == "" || up != "." {
		return design.Fact[string]{}
	}
	if version.MatchString(path.Base(module)) {
		module = path.Dir(module)
	}
	return known(design.Titled(path.Base(module)), "it is the name of its module")
}
