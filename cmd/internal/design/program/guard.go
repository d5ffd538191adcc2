package program

import (
	"go/ast"
	"net/http"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	oncebox   = "github.com/oncebox/oncebox"
	watermill = "github.com/ThreeDotsLabs/watermill"

	inConsumer = oncebox + "/consumer"
	inHTTP     = oncebox + "/consumer/httpguard"
	inWebhook  = oncebox + "/consumer/webhook"
	inSaga     = oncebox + "/saga"
	inJobs     = oncebox + "/jobs"
	inProvider = oncebox + "/dedup/provider"
)

// guard is something that lets an action take effect once.
type guard struct {
	design.Action
	made    *ast.CallExpr
	in      *syntax.Package
	program string // the folder of its program; empty in a package that several may use
	// creates says that it guards only what creates: requests with the methods POST and PATCH.
	creates bool
	does    []work
	// delegates says that another guard does all that it does.
	delegates bool
	runs      map[ast.Node]int // functions
	starts    []start
	// order is the ordering key of the messages that its handlers return.
	order string
	// settings stands in for the configuration of a service's consumer, which edits make. alsoBy add its further handlers.
	settings ast.Expr
	edits    []edit
	alsoBy   []*ast.CallExpr
}

// guardID names a guard: one call may make several, in a loop or a function.
type guardID struct {
	made *ast.CallExpr
	name string
}

// makes returns a call with what reads the guard that it makes; nil for all other calls.
func (r *reader) makes(node ast.Node) (*ast.CallExpr, func(g *guard, config syntax.Value)) {
	call, is := node.(*ast.CallExpr)
	if !is || len(call.Args) == 0 {
		return nil, nil
	}
	if r.isAddJob(call) {
		return call, r.scheduledWrites
	}
	if len(call.Args) > 2 {
		return nil, nil
	}
	switch r.ofService(call, "Webhook", "Guard", "Endpoint", "Job", "AddSaga", "Performer") {
	case "Webhook":
		return call, r.webhook
	case "Guard":
		return call, r.httpGuard
	case "Endpoint":
		return call, r.endpoint
	case "Job":
		return call, r.scheduled
	case "AddSaga":
		return call, r.saga
	case "Performer":
		return call, func(g *guard, recovery syntax.Value) { r.performs(g, r.settingsOf(g), recovery) }
	}
	switch from, name := r.Outside(call.Fun); {
	case from == inConsumer && name == "New":
		return call, r.transactional
	case from == inConsumer && name == "NewLeased":
		return call, r.leased
	case from == inHTTP && name == "New":
		return call, r.httpGuard
	case from == inHTTP && name == "NewTransactional":
		return call, r.endpoint
	case from == inWebhook && name == "New":
		return call, r.webhook
	case from == inSaga && name == "New":
		return call, r.saga
	case from == inJobs && name == "New":
		return call, r.scheduled
	}
	return call, nil
}

// configOf is the argument with the configuration of the guard that a call makes.
func configOf(call *ast.CallExpr, in *syntax.Frame) syntax.Value {
	if name := syntax.Method(call); name == "Guard" || name == "Endpoint" {
		return syntax.Value{Expr: call.Args[0], In: in}
	}
	return syntax.Value{Expr: call.Args[min(len(call.Args), 2)-1], In: in}
}

// nameOf is the name that a guard is given.
func (r *reader) nameOf(call *ast.CallExpr, in *syntax.Frame) string {
	if syntax.Method(call) == "Performer" {
		return r.text(syntax.Value{Expr: call.Args[0], In: in})
	}
	return r.textOf(configOf(call, in), "Name")
}

func (r *reader) findGuards() {
	r.each(func(in *syntax.Package, node ast.Node) {
		call, read := r.makes(node)
		if read == nil {
			return
		}
		type found struct {
			name string
			in   *syntax.Frame
		}
		for _, one := range syntax.Vary(r.Program, func(in *syntax.Frame) found { return found{r.nameOf(call, in), in} }) {
			id := guardID{call, one.name}
			if r.guards[id] != nil {
				continue
			}
			g := &guard{made: call, in: in, program: r.programs[in]}
			g.Name, g.Places = one.name, append(g.Places, r.at(call))
			if g.Name == "" {
				g.Name, g.NameAssumed = r.functionAround(call), true
				if in.Name != "main" {
					g.Name = in.Name + "." + g.Name
				}
			}
			r.guards[id] = g
			r.order = append(r.order, g)
			read(g, configOf(call, one.in))
		}
	})
}

// functionAround is the name of the function that a node is in.
func (r *reader) functionAround(node ast.Node) string {
	for at := r.Around(node); at != nil; at = r.Around(at) {
		if declared, is := at.(*ast.FuncDecl); is {
			return declared.Name.Name
		}
	}
	return "main"
}

// guardOf returns the guards that a value may be.
func (r *reader) guardOf(of syntax.Value) (all []*guard) {
	for _, one := range r.Origins(of) {
		if call, read := r.makes(one.Expr); read != nil && one.Result == 0 {
			if g := r.guards[guardID{call, r.nameOf(call, one.In)}]; g != nil {
				all = append(all, g)
			}
		}
	}
	return all
}

// middleware returns the guards whose Middleware, or its like, a value is or holds.
func (r *reader) middleware(of syntax.Value) (all []*guard) {
	for _, one := range r.Origins(of) {
		switch e := one.Expr.(type) {
		case *ast.SelectorExpr: // billing.Middleware
			if name := e.Sel.Name; name == "Middleware" || name == "Handler" || name == "HandleAll" || slices.Contains(hooks, name) {
				all = append(all, r.guardOf(syntax.Value{Expr: e.X, In: one.In})...)
			}
		case *ast.CallExpr:
			switch from, name := r.Outside(e.Fun); {
			case r.ofService(e, "Guard") != "":
				all = append(all, r.guardOf(one)...)
			case from == inConsumer && name == "Chain" && len(e.Args) > 0:
				all = append(all, r.guardOf(syntax.Value{Expr: e.Args[0], In: one.In})...)
			case from != "": // echo.WrapMiddleware(guard.Middleware)
				for _, given := range e.Args {
					r.descend(step{"middleware", e}, func() { all = append(all, r.middleware(syntax.Value{Expr: given, In: one.In})...) })
				}
			}
		}
	}
	return all
}

// lets reports whether a guard lets a request pass unguarded.
func (g *guard) lets(one way) bool {
	method, _, is := strings.Cut(one.Route.Is, " ")
	return g.creates && is && method != http.MethodPost && method != http.MethodPatch
}
