package program

import (
	"go/ast"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// schedulers are functions and methods that are given what a clock starts, by their packages.
var schedulers = map[string]map[string]bool{
	"github.com/robfig/cron":     {"AddFunc": true, "AddJob": true, "Schedule": true},
	"github.com/go-co-op/gocron": {"NewTask": true, "Do": true},
}

// job reads what a clock starts.
func (r *reader) job(call *ast.CallExpr) func(*syntax.Frame) way {
	start := func(does func(in *syntax.Frame) []work) func(*syntax.Frame) way {
		return func(in *syntax.Frame) way {
			return way{Action: design.Action{Kind: design.Job, Again: []design.Fact[design.Sender]{known(design.CronOverlap, "")}}, does: does(in)}
		}
	}
	if from, name := r.Outside(call.Fun); from == "time" && (name == "NewTicker" || name == "Tick") {
		return start(func(in *syntax.Frame) []work { return r.ticking(call, in) })
	}
	method := syntax.Method(call)
	for module, starts := range schedulers {
		if !starts[method] || len(call.Args) == 0 || !r.uses(call, module) {
			continue
		}
		place := len(call.Args) - 1
		if method == "NewTask" || method == "Do" { // the function's arguments follow
			place = 0
		}
		return start(func(in *syntax.Frame) []work {
			does, _ := r.handler(syntax.Value{Expr: call.Args[place], In: in}, call)
			return does
		})
	}
	return nil
}

// uses reports whether a call is one of a module, or of something that it has made.
func (r *reader) uses(call *ast.CallExpr, module string) bool {
	if from, _ := r.Outside(call.Fun); from != "" {
		return syntax.Within(from, module)
	}
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is {
		return false
	}
	for _, from := range r.madeBy(syntax.Value{Expr: selector.X}) {
		if syntax.Within(from, module) {
			return true
		}
	}
	return false
}

// workAround is the function that a node is in.
func (r *reader) workAround(node ast.Node, in *syntax.Frame) []work {
	switch around := r.Around(node).(type) {
	case *ast.FuncDecl:
		return []work{{syntax.Value{Expr: around.Name, In: in}, node}}
	case *ast.FuncLit:
		return []work{{syntax.Value{Expr: around, In: in}, node}}
	}
	return nil
}

// ticking are the loops that wait for a clock, in the function that has made it.
func (r *reader) ticking(clock ast.Node, in *syntax.Frame) (loops []work) {
	around := r.Around(clock)
	if around == nil {
		return nil
	}
	syntax.Each(around, func(node ast.Node) {
		var body *ast.BlockStmt
		switch loop := node.(type) {
		case *ast.ForStmt:
			body = loop.Body
		case *ast.RangeStmt:
			body = loop.Body
		default:
			return
		}
		if r.Around(node) == around && syntax.Some(node, func(below ast.Node) bool {
			channel, is := below.(*ast.SelectorExpr)
			return is && channel.Sel.Name == "C" || below == clock
		}) {
			loops = append(loops, work{syntax.Value{Expr: &ast.FuncLit{Type: &ast.FuncType{Params: &ast.FieldList{}}, Body: body}, In: in}, clock})
		}
	})
	return loops
}
