package program

import (
	"go/ast"
	"go/doc"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// purpose is what handlers do, as the comments of their functions say it.
func (r *reader) purpose(does []work) design.Fact[string] {
	var all design.Fact[string]
	for _, one := range does {
		for _, function := range r.inner(r.runs(one.run)) {
			if declared := r.declared(function, one.at); declared != nil {
				also(&all, r.sentence(declared))
				continue
			}
			syntax.Each(function.Body(), func(node ast.Node) { // written where it is registered: what it calls says it
				if call, is := node.(*ast.CallExpr); is {
					for _, called := range r.Enter(call, function.In) {
						if declared, is := called.Node.(*ast.FuncDecl); is {
							if said := r.sentence(declared); !aside.MatchString(said.Is) {
								also(&all, said)
							}
						}
					}
				}
			})
		}
		if method, is := one.run.Expr.(*ast.SelectorExpr); is && method.Sel.Name == "Answer" {
			for _, from := range r.madeBy(syntax.Value{Expr: method.X, In: one.run.In}) {
				if from == inSaga {
					also(&all, fact(answersSagas, r.at(one.at)))
				}
			}
		}
	}
	return all
}

const (
	answersSagas = "receives other services' replies to saga commands"
	awaitsEvents = "gives events to the sagas that wait for them"
	startsSaga   = "starts a saga"
)

// inner are the functions behind the program's own middleware.
func (r *reader) inner(functions []syntax.Function) (all []syntax.Function) {
	for _, one := range functions {
		if wrapped := r.Wrapped(one); len(wrapped) > 0 && len(all) < most {
			all = append(all, r.inner(wrapped)...)
		} else {
			all = append(all, one)
		}
	}
	return all
}

// most bounds the functions whose comments are read for one handler.
const most = 10

// also adds what else is done.
func also(all *design.Fact[string], said design.Fact[string]) {
	switch {
	case !said.Known() || strings.Contains(all.Is, said.Is):
	case !all.Known():
		*all = said
	case strings.Count(all.Is, "; ") < 2:
		all.Is, all.From = all.Is+"; "+said.Is, append(all.From, said.From...)
	}
}

// declared is the function itself, or the one that has made it; nil when that is where it was registered.
func (r *reader) declared(function syntax.Function, at ast.Node) *ast.FuncDecl {
	for node := function.Node; node != nil; node = r.Around(node) {
		if declared, is := node.(*ast.FuncDecl); is {
			if node == r.outermost(at) && node != function.Node {
				return nil
			}
			return declared
		}
	}
	return nil
}

func (r *reader) outermost(node ast.Node) (function ast.Node) {
	for at := r.Around(node); at != nil; at = r.Around(at) {
		function = at
	}
	return function
}

// workName is the name of the first function that does the work. One that is written where it is given away
// has none, and is called like what it calls.
func (r *reader) workName(does []work) string {
	for _, one := range does {
		for _, function := range r.inner(r.runs(one.run)) {
			declared := r.declared(function, one.at)
			if declared == nil {
				declared = r.calledFor(function)
			}
			if declared != nil {
				return declared.Name.Name
			}
		}
	}
	if len(does) == 0 {
		return "?"
	}
	return r.functionAround(does[0].at)
}

// calledFor is the first function of the program that another one calls and that takes effect.
func (r *reader) calledFor(function syntax.Function) (found *ast.FuncDecl) {
	syntax.Each(function.Body(), func(node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || found != nil {
			return
		}
		for _, called := range r.Enter(call, function.In) {
			below := walk{reader: r, seen: make(map[ast.Node]int)}
			below.run(called)
			if declared, is := called.Node.(*ast.FuncDecl); is && len(below.writes)+len(below.changes)+len(below.calls) > 0 {
				found = declared
				return
			}
		}
	})
	return found
}

// told are beginnings of a comment that say what a function is or where it runs, and not what it does.
var told = regexp.MustCompile(`^(is|are|returns?|implements?|makes? a (new )?handler|constructs?|provides?|handles the|defines?|runs (under|in|with|without))\b`)

// aside are beginnings of what a handler does on its way.
var aside = regexp.MustCompile(`^(logs?|prints?|checks?|validates?|parses?|reads?|gets?|finds?|converts?|decodes?|encodes?|formats?|wraps?|looks?)\b`)

// sentence is the first of a function's comment, after its name: "writes an invoice for each order".
func (r *reader) sentence(function *ast.FuncDecl) design.Fact[string] {
	said := new(doc.Package).Synopsis(function.Doc.Text())
	rest, is := strings.CutPrefix(said, function.Name.Name+" ")
	if rest = strings.TrimSuffix(rest, "."); !is || told.MatchString(rest) {
		return design.Fact[string]{}
	}
	return fact(rest, r.at(function))
}
