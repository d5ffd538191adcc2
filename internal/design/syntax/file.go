package syntax

import (
	"go/ast"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// File is a parsed file with its imports.
type File struct {
	*ast.File
	// Imports maps the file's import names to paths.
	Imports map[string]string
}

// unusual are packages that are not called as their path ends.
var unusual = map[string]string{
	"github.com/nats-io/nats.go": "nats", "github.com/rabbitmq/amqp091-go": "amqp", "github.com/streadway/amqp": "amqp",
	"github.com/segmentio/kafka-go": "kafka",
}

var version = regexp.MustCompile(`^v\d+$`)

func newFile(syntax *ast.File) File {
	f := File{syntax, make(map[string]string)}
	for _, one := range syntax.Imports {
		from, err := strconv.Unquote(one.Path.Value)
		if err != nil {
			continue // the parser lets none of these pass
		}
		name := path.Base(from)
		if version.MatchString(name) {
			name = path.Base(path.Dir(from))
		}
		if called, known := unusual[from]; known {
			name = called
		}
		if one.Name != nil {
			name = one.Name.Name
		}
		f.Imports[name] = from
	}
	return f
}

// Within reports whether the package from belongs to module, in any major version. A leading "..." in module matches
// any prefix.
func Within(from, module string) bool {
	if end, any := strings.CutPrefix(module, "..."); any {
		return strings.HasSuffix(from, end)
	}
	return from == module || strings.HasPrefix(from, module+"/")
}

// Named returns the name that node selects from a package of module, such as "NewSubscriber" for kafka.NewSubscriber,
// or "".
func (f File) Named(node ast.Node, module string) string {
	if selector, is := node.(*ast.SelectorExpr); is {
		if owner, is := selector.X.(*ast.Ident); is && Within(f.Imports[owner.Name], module) {
			return selector.Sel.Name
		}
	}
	return ""
}

// Called is like Named, for the function of a call.
func (f File) Called(node ast.Node, module string) string {
	if call, is := node.(*ast.CallExpr); is {
		return f.Named(call.Fun, module)
	}
	return ""
}

// Imported reports whether the file imports something of the module.
func (f File) Imported(module string) bool {
	for _, from := range f.Imports {
		if Within(from, module) {
			return true
		}
	}
	return false
}

// Each visits every node at and below root.
func Each(root ast.Node, visit func(node ast.Node)) {
	ast.Inspect(root, func(node ast.Node) bool {
		if node != nil {
			visit(node)
		}
		return true
	})
}

// Some reports whether any node at or below root satisfies is.
func Some(root ast.Node, is func(node ast.Node) bool) (found bool) {
	Each(root, func(node ast.Node) { found = found || is(node) })
	return found
}

// Method is the name of the method, or function of a package, that a call calls.
func Method(node ast.Node) string {
	if call, is := node.(*ast.CallExpr); is {
		if selector, is := call.Fun.(*ast.SelectorExpr); is {
			return selector.Sel.Name
		}
	}
	return ""
}
