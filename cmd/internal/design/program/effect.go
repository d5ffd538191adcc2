package program

import (
	"go/ast"
	"go/types"
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// effect is what a handler does.
type effect struct {
	writes  []design.Fact[design.Write]
	calls   []design.Fact[string]
	changes []design.Fact[string]
	deals   []design.Fact[design.Deal]
	posts   []design.Fact[string] // requests to other services
	// commits has how each statement commits, and each use of the claim's transaction.
	commits   []design.Fact[design.Commit]
	publishes []design.Fact[design.Publication]
	// orderKey is the ordering key that it puts into the metadata of messages.
	orderKey    string
	otherWrites bool // see [design.Action]
	// starts has the sagas that it starts.
	starts []start
	// random says that it makes a random ID.
	random bool
	// delegates says that a guard does a part of it, as with billing.Do. That part is the guard's.
	delegates bool
	// events says that it reads what another company sends.
	events bool
}

func (e *effect) write(one design.Fact[design.Write]) {
	for i, known := range e.writes {
		if known.From[0] == one.From[0] && known.Is.Table == one.Is.Table {
			e.writes[i].Is.Tx = known.Is.Tx && one.Is.Tx
			return
		}
	}
	e.writes = append(e.writes, one)
}

// call adds a call of a provider, and what money moves by it.
func (e *effect) call(one design.Fact[string], moves design.Purpose) {
	e.deal(fact(design.Deal{With: one.Is, For: moves}, one.From...))
	e.called(one)
}

func (e *effect) called(one design.Fact[string]) {
	for i, known := range e.calls {
		if known.Is == one.Is {
			if known.From[0] != one.From[0] && len(known.From) < 5 {
				e.calls[i].From = append(known.From, one.From...)
			}
			return
		}
	}
	e.calls = append(e.calls, one)
}

func (e *effect) deal(one design.Fact[design.Deal]) {
	if !slices.ContainsFunc(e.deals, func(known design.Fact[design.Deal]) bool { return known.Is == one.Is }) {
		e.deals = append(e.deals, one)
	}
}

// walk is a traversal of the code that a handler runs.
type walk struct {
	*reader
	effect
	seen  map[ast.Node]int
	steps int
}

// again limits the visits to one function, whose arguments may differ, and steps limits all visits.
const again, steps = 4, 1500

// effects follows functions through the program, and says which it has seen.
func (r *reader) effects(does []work) (effect, map[ast.Node]int) {
	w := walk{reader: r, seen: make(map[ast.Node]int)}
	for _, one := range does {
		for _, function := range r.runs(one.run) {
			w.run(function)
		}
	}
	return w.effect, w.seen
}

// runs are the functions of a handler: itself, or the method of an object that handles.
func (r *reader) runs(of syntax.Value) []syntax.Function {
	if functions := r.Functions(of); len(functions) > 0 {
		return functions
	}
	for _, name := range []string{"ServeHTTP", "Handle", "Run", "ConsumeClaim", "Reconcile"} {
		if functions := r.Method(of, name); len(functions) > 0 {
			return functions
		}
	}
	return nil
}

func (w *walk) run(function syntax.Function) {
	if w.steps++; function.Body() == nil || w.seen[function.Node] >= again || w.steps > steps {
		return
	}
	w.seen[function.Node]++
	w.visited[function.Node] = true
	w.statements(function)
	syntax.Each(function.Body(), func(node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || w.guarded(call, function.Node) {
			return
		}
		if w.done[call] != nil {
			w.delegates = true
			return
		}
		switch w.facts.Store.Is.Name {
		case design.MongoDB:
			w.documents(call, function.In)
		case design.DynamoDB:
			w.items(call, function.In)
		default:
			w.takes(call)
		}
		w.random = w.random || randomID.MatchString(w.shortName(call))
		w.started(call, function.In)
		w.provider(call, function.In)
		w.posted(call, function.In)
		w.published(call, function.In)
		w.model(call, function.In)
		w.built(call, function.In)
		w.counts(call, function.In)
		called := w.Enter(call, function.In)
		for _, one := range called {
			w.run(one)
		}
		if len(called) > 0 {
			return
		}
		if method, is := call.Fun.(*ast.SelectorExpr); is && method.Sel.Name == "ServeHTTP" {
			for _, one := range w.Functions(syntax.Value{Expr: method.X, In: function.In}) {
				w.run(one)
			}
		}
		for _, arg := range call.Args { // what others run, as a transaction's function
			if _, written := arg.(*ast.FuncLit); written {
				continue // it is part of this body
			}
			if _, is := w.Type(arg).(*types.Signature); !is {
				continue
			}
			for _, one := range w.Functions(syntax.Value{Expr: arg, In: function.In}) {
				w.run(one)
			}
		}
	})
}

// guarded reports whether a guard runs what a node is in, somewhere below a function.
func (w *walk) guarded(node, below ast.Node) bool {
	for at := w.Around(node); at != nil && at != below; at = w.Around(at) {
		for _, function := range w.done {
			if function == at {
				return true
			}
		}
	}
	return false
}

// direct are the calls of providers that a function makes itself.
func (r *reader) direct(function *ast.FuncDecl) effect {
	w := walk{reader: r}
	w.Texts(function.Body, &syntax.Frame{}, w.host)
	syntax.Each(function.Body, func(node ast.Node) {
		if call, is := node.(*ast.CallExpr); is {
			w.provider(call, &syntax.Frame{})
		}
	})
	return w.effect
}
