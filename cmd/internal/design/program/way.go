package program

import (
	"go/ast"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// way is an entry point of a handler.
type way struct {
	design.Action // as far as the way tells it
	program       string
	does          []work
	guards        []*guard
	served        *served // nil unless a service protects it
	group         string  // of the handlers of a cqrs processor
}

// work is a function with effects, and the place where it is registered.
type work struct {
	run syntax.Value
	at  ast.Node
}

// cover puts a guard around all that is added to something: a router, or a single handler.
type cover struct {
	on     map[any]bool
	guards []ast.Expr
}

// findCovers looks for middleware, which is given to a handler, to a router, or to a server with all its
// routes.
func (r *reader) findCovers() {
	r.each(func(_ *syntax.Package, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || len(call.Args) == 0 {
			return
		}
		selector, is := ast.Unparen(call.Fun).(*ast.SelectorExpr)
		if !is {
			return
		}
		if from, name := r.Outside(selector); from == inCQRS {
			r.processors[name] = append(r.processors[name], call)
		}
		switch selector.Sel.Name {
		case "AddHandler", "AddHandlers", "AddHandlersGroup":
			if selector.Sel.Name == "AddHandler" && len(call.Args) > 1 {
				return // a router's
			}
			for _, arg := range call.Args {
				value := syntax.Value{Expr: arg}
				for _, one := range append(r.Origins(value), r.Elements(value)...) {
					for _, made := range r.Origins(one) {
						r.added[made.Expr] = call
					}
				}
			}
		case "AddMiddleware", "Use":
			r.covers = append(r.covers, cover{r.identities(syntax.Value{Expr: selector.X}), call.Args})
		case "Guard":
			r.covers = append(r.covers, cover{r.identities(syntax.Value{Expr: call.Args[len(call.Args)-1]}), []ast.Expr{call}})
		case "Middleware":
			r.covers = append(r.covers, cover{r.identities(syntax.Value{Expr: call.Args[0]}), []ast.Expr{selector}})
		}
	})
}

func (r *reader) identities(of syntax.Value) map[any]bool {
	all := make(map[any]bool)
	for _, one := range r.Origins(of) {
		all[r.Identity(one)] = true
	}
	return all
}

// around are the guards that a handler has from what it is added to, and by what is added to it.
func (r *reader) around(call *ast.CallExpr, to ast.Expr, in *syntax.Frame) (all []*guard) {
	on := map[any]bool{call: true}
	all = r.inherited(syntax.Value{Expr: to, In: in}, on, 0)
	for _, one := range r.covers {
		for covered := range one.on {
			if on[covered] {
				for _, by := range one.guards {
					all = append(all, r.middleware(syntax.Value{Expr: by, In: in})...)
				}
				break
			}
		}
	}
	return all
}

// inherited notes a router and all that it is a part of, and returns the guards that a part was made with,
// as in r.With(guard.Middleware).
func (r *reader) inherited(router syntax.Value, on map[any]bool, depth int) (all []*guard) {
	const deepest = 5
	for _, one := range r.Origins(router) {
		on[r.Identity(one)] = true
		if made, is := one.Expr.(*ast.CallExpr); is {
			for _, given := range made.Args {
				all = append(all, r.middleware(syntax.Value{Expr: given, In: one.In})...)
			}
		}
		if by := r.Part(one); by != nil && depth < deepest {
			all = append(all, r.inherited(syntax.Value{Expr: by.Fun.(*ast.SelectorExpr).X, In: one.In}, on, depth+1)...)
		}
	}
	return all
}

// handler returns what does the work behind wrappers, and the guards among them.
func (r *reader) handler(of syntax.Value, at ast.Node) (does []work, guards []*guard) {
	for _, one := range r.Origins(of) {
		call, is := one.Expr.(*ast.CallExpr)
		if !is {
			does = append(does, work{one, at})
			continue
		}
		if door := r.guardOf(one); len(door) > 0 { // a webhook's is the handler itself
			guards = append(guards, door...)
			continue
		}
		guards = append(guards, r.middleware(syntax.Value{Expr: call.Fun, In: one.In})...)
		for _, inner := range call.Args {
			value := syntax.Value{Expr: inner, In: one.In}
			if _, isCall := ast.Unparen(inner).(*ast.CallExpr); isCall || len(r.Functions(value)) > 0 {
				r.descend(step{"handler", call}, func() {
					found, by := r.handler(value, at)
					does, guards = append(does, found...), append(guards, by...)
				})
			}
		}
	}
	return does, guards
}

// findWays looks for everything that handlers are registered with.
func (r *reader) findWays() {
	r.each(func(in *syntax.Package, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is {
			return
		}
		for _, find := range []func(*reader, *ast.CallExpr) func(*syntax.Frame) way{
			(*reader).handled, (*reader).subscription, (*reader).typed, (*reader).route, (*reader).once, (*reader).times, (*reader).job, (*reader).queue,
		} {
			read := find(r, call)
			if read == nil {
				continue
			}
			for _, one := range syntax.Vary(r.Program, read) {
				if one.Kind == "" {
					continue
				}
				one.program = r.programs[in]
				one.Places = []document.Source{r.at(call)}
				r.ways = append(r.ways, one)
			}
			return
		}
	})
}

// brokers are who brings messages, by the packages of subscribers.
var brokers = []struct{ module, name string }{
	{"github.com/ThreeDotsLabs/watermill-kafka", "kafka"}, {inConsumer + "/kafka", "kafka"},
	{"github.com/ThreeDotsLabs/watermill-nats", "nats"}, {inConsumer + "/nats", "nats"}, {"github.com/ThreeDotsLabs/watermill-jetstream", "nats"},
	{"github.com/ThreeDotsLabs/watermill-amqp", "amqp"}, {inConsumer + "/amqp", "amqp"},
	{"github.com/ThreeDotsLabs/watermill-redisstream", "redis"}, {inConsumer + "/redis", "redis"},
	{"github.com/ThreeDotsLabs/watermill-sql", "sql"}, {inConsumer + "/sqlqueue", "sql"}, {"github.com/ThreeDotsLabs/watermill-sqlite", "sql"},
	{"github.com/ThreeDotsLabs/watermill-googlecloud", "google cloud pub/sub"}, {"github.com/ThreeDotsLabs/watermill-aws", "aws"},
	{"github.com/ThreeDotsLabs/watermill-http", "http"}, {"github.com/ThreeDotsLabs/watermill-io", "io"},
	{"github.com/ThreeDotsLabs/watermill-bolt", "bolt"}, {"github.com/ThreeDotsLabs/watermill-firestore", "firestore"},
	{oncebox + "/broker/kafka", "kafka"}, {oncebox + "/broker/nats", "nats"}, {oncebox + "/broker/amqp", "amqp"}, {oncebox + "/broker/sqlqueue", "sql"},
	{inConsumer + "/sqs", "sqs"}, {watermill + "/pubsub/gochannel", "go channel"},
}

// broker is who brings a subscriber's messages; unknown where it is chosen when the program runs.
func (r *reader) broker(subscriber syntax.Value) (found design.Fact[string]) {
	for _, from := range r.madeBy(subscriber) {
		for _, one := range brokers {
			if !syntax.Within(from, one.module) {
				continue
			}
			if found.Known() && found.Is != one.name {
				return design.Fact[string]{}
			}
			found = fact(one.name, r.at(subscriber.Expr))
		}
	}
	return found
}

// madeBy are the packages of other modules that a value is made by, or whose type it has.
func (r *reader) madeBy(of syntax.Value) (packages []string) {
	for _, one := range r.Origins(of) {
		made := one.Expr
		switch e := made.(type) {
		case *ast.CallExpr:
			made = e.Fun
		case *ast.CompositeLit:
			made = e.Type
		}
		if made == nil {
			continue
		}
		if from, _ := r.Outside(made); from != "" {
			packages = append(packages, from)
		} else if from, _ := r.Kind(one.Expr); from != "" {
			packages = append(packages, from)
		} else if method, is := made.(*ast.SelectorExpr); is && made != one.Expr { // js.Consumer(…), of a client that was made
			r.descend(step{"maker", method}, func() { packages = append(packages, r.madeBy(syntax.Value{Expr: method.X, In: one.In})...) })
		}
	}
	return packages
}
