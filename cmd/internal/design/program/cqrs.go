package program

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const inCQRS = watermill + "/components/cqrs"

// makesHandler returns the name of the function of package cqrs by which call makes a handler, or "".
func (r *reader) makesHandler(call *ast.CallExpr) string {
	from, name := r.Outside(call.Fun)
	if from != inCQRS || !strings.HasPrefix(name, "New") || !strings.HasSuffix(name, "Handler") || len(call.Args) == 0 {
		return ""
	}
	return name
}

// typed reads a handler for commands or events of Watermill's package cqrs.
func (r *reader) typed(call *ast.CallExpr) func(*syntax.Frame) way {
	name := r.makesHandler(call)
	if name == "" {
		return nil
	}
	return func(in *syntax.Frame) way {
		found := r.message()
		found.Name, found.Commands = r.text(syntax.Value{Expr: call.Args[0], In: in}), name == "NewCommandHandler"
		found.does = []work{{syntax.Value{Expr: call.Args[len(call.Args)-1], In: in}, call}}
		if !r.processor(&found, r.added[call], in) {
			r.everyProcessor(&found, name)
		}
		return found
	}
}

// findHandlerTypes adds the handlers of package cqrs that are types of the program.
func (r *reader) findHandlerTypes() {
	r.each(func(in *syntax.Package, node ast.Node) {
		made, is := node.(*ast.CompositeLit)
		if !is || r.added[made] == nil || len(r.Method(syntax.Value{Expr: made}, "Handle")) == 0 {
			return
		}
		handler := syntax.Value{Expr: made}
		found := r.message()
		found.Name, found.Commands = r.handlerName(handler), len(r.Method(handler, "NewCommand")) > 0
		found.does, found.program = []work{{handler, made}}, r.programs[in]
		found.Places = append(found.Places, r.at(made))
		if r.processor(&found, r.added[made], &syntax.Frame{}) {
			r.ways = append(r.ways, found)
		}
	})
}

// handlerName is what the method HandlerName of a handler returns; "" if that may be several names.
func (r *reader) handlerName(handler syntax.Value) string {
	one, _ := r.made(handler)
	switch made := one.Expr.(type) {
	case *ast.CallExpr:
		if r.makesHandler(made) != "" {
			return r.Text(syntax.Value{Expr: made.Args[0], In: one.In})
		}
	case *ast.CompositeLit:
		if kind := r.Type(made); kind != nil {
			return r.Returned(kind, "HandlerName")
		}
	}
	return ""
}

// processor reads what a handler has from the processor that it is added to; false when that can't be seen.
func (r *reader) processor(of *way, added *ast.CallExpr, in *syntax.Frame) (found bool) {
	if added == nil {
		return false
	}
	if syntax.Method(added) == "AddHandlersGroup" {
		of.group = r.text(syntax.Value{Expr: added.Args[0], In: in})
		of.Name = of.group + "." + r.workName(of.does)
	}
	for _, one := range r.Origins(syntax.Value{Expr: added.Fun.(*ast.SelectorExpr).X, In: in}) {
		made, is := one.Expr.(*ast.CallExpr)
		if !is || len(made.Args) != 2 {
			continue
		}
		found = true
		config := syntax.Value{Expr: made.Args[1], In: one.In}
		for _, result := range r.results(config, "GenerateSubscribeTopic") {
			if topic := r.text(result); topic != "" {
				join(&of.Topic, fact(topic, r.at(result.Expr)))
			}
		}
		for _, result := range r.results(config, "SubscriberConstructor") {
			join(&of.Broker, r.broker(result))
		}
		for _, hook := range r.Field(config, "OnHandle") {
			r.hooked(of, hook)
		}
		of.guards = append(of.guards, r.around(made, made.Args[0], one.In)...)
	}
	return found
}

// results are what a function in a configuration returns first.
func (r *reader) results(config syntax.Value, name string) (all []syntax.Value) {
	for _, one := range r.Field(config, name) {
		for _, function := range r.Functions(one) {
			all = append(all, r.Results(function, 0)...)
		}
	}
	return all
}

// everyProcessor gives a handler the guards that it would have from each processor for its kind.
func (r *reader) everyProcessor(of *way, handler string) {
	made := map[string]string{
		"NewCommandHandler": "NewCommandProcessorWithConfig", "NewEventHandler": "NewEventProcessorWithConfig",
		"NewGroupEventHandler": "NewEventGroupProcessorWithConfig",
	}[handler]
	all := *of
	for _, one := range r.processors[made] {
		before := len(all.guards)
		all.served = nil
		for _, hook := range r.Field(syntax.Value{Expr: one.Args[len(one.Args)-1]}, "OnHandle") {
			r.hooked(&all, hook)
		}
		if len(all.guards) == before && all.served == nil && !all.Wiring.Known() {
			return
		}
	}
	*of = all
}

// hooks are the methods of consumers for OnHandle.
var hooks = []string{"HandleCommand", "HandleEvent", "HandleGroupEvent"}

// hookCall is a call of one of the hooks in the program's own OnHandle.
type hookCall struct {
	consumer syntax.Value
	// names are those for which a switch or an if selects the call; "" stands for one that can't be read.
	names []string
}

// hookCalls returns the calls of hooks in a function and in those that it calls. bypassed reports whether one of them
// runs a handler without a consumer.
func (r *reader) hookCalls(function syntax.Function, depth int) (all []hookCall, bypassed bool) {
	const deepest = 3
	syntax.Each(function.Body(), func(node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is {
			return
		}
		switch method := syntax.Method(call); {
		case slices.Contains(hooks, method):
			all = append(all, hookCall{syntax.Value{Expr: call.Fun.(*ast.SelectorExpr).X, In: function.In}, r.selectedBy(call, function)})
		case method == "Handle":
			bypassed = true
		case depth < deepest:
			for _, called := range r.Enter(call, function.In) {
				below, by := r.hookCalls(called, depth+1)
				all, bypassed = append(all, below...), bypassed || by
			}
		}
	})
	return all, bypassed
}

// selectedBy returns the names in the case or the condition under which a function runs a node.
func (r *reader) selectedBy(node ast.Node, function syntax.Function) (names []string) {
	text := func(of ast.Expr) string { return r.text(syntax.Value{Expr: of, In: function.In}) }
	for at := node; at != function.Node && at != nil && len(names) == 0; at = r.Above(at) {
		var conditions []ast.Expr
		switch above := r.Above(at).(type) {
		case *ast.CaseClause:
			conditions = above.List
		case *ast.IfStmt:
			if _, compares := above.Cond.(*ast.BinaryExpr); compares && at == above.Body {
				conditions = []ast.Expr{above.Cond}
			}
		}
		for len(conditions) > 0 {
			one, is := conditions[0].(*ast.BinaryExpr)
			switch {
			case !is:
				names = append(names, text(conditions[0]))
			case one.Op == token.LOR:
				conditions = append(slices.Clip(conditions), one.X, one.Y)
			case one.Op == token.EQL:
				names = append(names, text(one.X)+text(one.Y))
			}
			conditions = conditions[1:]
		}
	}
	return names
}

// hooked gives a handler the guard that an OnHandle selects for it.
func (r *reader) hooked(of *way, hook syntax.Value) {
	of.guards = append(of.guards, r.middleware(hook)...)
	r.hookOfService(of, hook)
	for _, function := range r.Functions(hook) {
		calls, bypassed := r.hookCalls(function, 0)
		own := func(name string) bool { return name != "" && (name == of.Name || name == of.group) }
		if at := slices.IndexFunc(calls, func(one hookCall) bool { return slices.ContainsFunc(one.names, own) }); at >= 0 {
			calls, bypassed = []hookCall{{consumer: calls[at].consumer}}, false
		}
		before, open := len(of.guards), false
		for _, one := range calls {
			if len(one.names) > 0 && !slices.Contains(one.names, "") {
				continue // it is for other handlers
			}
			among, entry := r.stored(one.consumer, of)
			if named := slices.IndexFunc(among, func(g *guard) bool { return own(g.Name) }); named >= 0 {
				among = among[named : named+1]
			} else if len(among) != 1 || !entry && (len(one.names) > 0 || bypassed) {
				open = open || !bypassed || len(among) == 0
				continue
			}
			of.guards = append(of.guards, among...)
		}
		if open && len(of.guards) == before {
			of.Wiring = fact(design.SomeConsumer, r.at(hook.Expr))
		}
	}
}

// stored returns the guards that a value may be. If it is from a map, that is the entry for the handler, or else all
// that are put into the map.
func (r *reader) stored(consumer syntax.Value, handler *way) (all []*guard, entry bool) {
	for _, lookup := range r.Lookups(consumer) {
		for _, name := range []string{handler.Name, handler.group} {
			if own := r.Entry(lookup, name); len(own) == 1 {
				return r.guardOf(own[0]), true
			}
		}
		for _, one := range append(r.Origins(lookup), r.Origins(consumer)...) { // one call may make several, in a loop
			all = append(all, slices.DeleteFunc(slices.Clone(r.order), func(g *guard) bool { return g.made != one.Expr })...)
		}
	}
	if len(all) == 0 {
		all = r.guardOf(consumer)
	}
	return unique(all), false
}
