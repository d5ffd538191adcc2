package program

import (
	"go/ast"
	"net/url"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/syntax"
)

var (
	// changing matches the HTTP methods that request a change.
	changing = regexp.MustCompile(`^(POST|PUT|PATCH|DELETE)$`)
	// generated are methods of clients that oapi-codegen makes for other services.
	generated = regexp.MustCompile(`^(Post|Put|Patch|Delete|Create|Update)\w*WithResponse$`)
)

// posted finds requests that ask another service for a change. They count where no provider is known, since
// the client of one may send them.
func (w *walk) posted(call *ast.CallExpr, in *syntax.Frame) {
	to := -1 // the argument that is the address
	switch from, name := w.Outside(call.Fun); {
	case from == "net/http" && (name == "Post" || name == "PostForm"):
		to = 0
	case from == "net/http" && strings.HasPrefix(name, "NewRequest"):
		to = len(call.Args) - 2
		if to < 1 || !changing.MatchString(w.text(syntax.Value{Expr: call.Args[to-1], In: in})) {
			return
		}
	case from != "":
		return
	default:
		method, is := call.Fun.(*ast.SelectorExpr)
		if !is || !generated.MatchString(method.Sel.Name) {
			return
		}
	}
	who := design.AnotherService
	if to >= 0 && to < len(call.Args) {
		if address, err := url.Parse(w.text(syntax.Value{Expr: call.Args[to], In: in})); err == nil && address.Hostname() != "" && !strings.Contains(address.Host, "…") {
			who = address.Hostname()
		}
	}
	w.posts = append(w.posts, fact(who, w.at(call)))
}

// asked are the calls of a handler: of providers, or else of other services.
func (e *effect) asked() []design.Fact[string] {
	if len(e.calls) > 0 {
		return e.calls
	}
	var others effect
	for _, one := range e.posts {
		others.called(one)
	}
	return others.calls
}
