package program

import (
	"go/ast"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// routes are methods of routers: net/http, chi, gorilla, gin, echo, fiber. The value is the HTTP method,
// if that is in the name.
var routes = map[string]string{
	"Handle": "", "HandleFunc": "", "Method": "", "MethodFunc": "", "Any": "",
	"Get": "GET", "Head": "HEAD", "Post": "POST", "Put": "PUT", "Patch": "PATCH", "Delete": "DELETE",
	"GET": "GET", "HEAD": "HEAD", "POST": "POST", "PUT": "PUT", "PATCH": "PATCH", "DELETE": "DELETE",
}

var pattern = regexp.MustCompile(`^([A-Z]+ )?[^ /]*/`)

// route reads an endpoint of an HTTP server.
func (r *reader) route(call *ast.CallExpr) func(*syntax.Frame) way {
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) < 2 {
		return nil
	}
	method, is := routes[selector.Sel.Name]
	if !is {
		return nil
	}
	return func(in *syntax.Frame) way {
		text := r.text(syntax.Value{Expr: call.Args[0], In: in})
		last := len(call.Args) - 1
		if strings.HasPrefix(selector.Sel.Name, "Method") || last >= 2 && selector.Sel.Name == "Handle" {
			text = strings.ToUpper(text) + " " + r.text(syntax.Value{Expr: call.Args[1], In: in}) // r.Method("POST", "/orders", handler)
		}
		if !pattern.MatchString(text) {
			return way{}
		}
		verb, path, both := strings.Cut(text, " ")
		if text = r.prefix(syntax.Value{Expr: selector.X, In: in}) + path; both {
			text = verb + " " + text
		} else {
			text += verb
		}
		if method != "" {
			text = method + " " + text
		}
		if next, is := r.Above(call).(*ast.SelectorExpr); is && next.Sel.Name == "Methods" {
			if methods, is := r.Above(next).(*ast.CallExpr); is && len(methods.Args) > 0 {
				text = r.text(syntax.Value{Expr: methods.Args[0], In: in}) + " " + text
			}
		}
		found := way{Action: design.Action{
			Name: text, Kind: design.Request, Route: fact(text, r.at(call.Args[0])),
			Again: []design.Fact[design.Sender]{known(design.ClientRetry, "")},
		}}
		for _, one := range call.Args[1:] { // gin has middleware before the handler, echo behind it
			does, guards := r.handler(syntax.Value{Expr: one, In: in}, call)
			found.does, found.guards = append(found.does, does...), append(found.guards, guards...)
		}
		found.guards = append(found.guards, r.around(call, selector.X, in)...)
		return found
	}
}

// prefix is the beginning of the paths of a router that is a part of others.
func (r *reader) prefix(router syntax.Value) (path string) {
	for range 5 {
		one, is := r.made(router)
		by := r.Part(one)
		if !is || by == nil {
			break
		}
		switch syntax.Method(by) {
		case "Route", "Group", "PathPrefix":
			if len(by.Args) > 0 {
				if text := r.text(syntax.Value{Expr: by.Args[0], In: one.In}); strings.HasPrefix(text, "/") {
					path = strings.TrimSuffix(text, "/") + path
				}
			}
		}
		router = syntax.Value{Expr: by.Fun.(*ast.SelectorExpr).X, In: one.In}
	}
	return path
}
