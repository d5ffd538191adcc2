package program

import (
	"go/ast"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/syntax"
	"github.com/oncebox/oncebox/jobs"
)

// subscription reads a handler that is added to a router of Watermill.
func (r *reader) subscription(call *ast.CallExpr) func(*syntax.Frame) way {
	added := map[string]int{"AddHandler": 6, "AddNoPublisherHandler": 4, "AddConsumerHandler": 4}
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) == 0 || added[selector.Sel.Name] != len(call.Args) {
		return nil
	}
	return func(in *syntax.Frame) way {
		arg := func(place int) syntax.Value { return syntax.Value{Expr: call.Args[place], In: in} }
		found := r.message()
		found.Name = r.text(arg(0))
		if topic := r.text(arg(1)); topic != "" {
			found.Topic = fact(topic, r.at(call.Args[1]))
		}
		found.Broker = r.broker(arg(2))
		found.does, found.guards = r.handler(arg(len(call.Args)-1), call)
		found.guards = append(found.guards, r.around(call, selector.X, in)...)
		return found
	}
}

// message returns an entry point for a broker's messages.
func (r *reader) message() way {
	return way{Action: design.Action{Kind: design.Message, Again: []design.Fact[design.Sender]{known(design.Redelivery, "")}}}
}

// inPostgres is the package whose transactions are those of claims.
const inPostgres = oncebox + "/store/postgres"

const inCQRS = watermill + "/components/cqrs"

// typed reads a handler for commands or events of Watermill's package cqrs.
func (r *reader) typed(call *ast.CallExpr) func(*syntax.Frame) way {
	from, name := r.Outside(call.Fun)
	if from != inCQRS || !strings.HasPrefix(name, "New") || !strings.HasSuffix(name, "Handler") || len(call.Args) == 0 {
		return nil
	}
	return func(in *syntax.Frame) way {
		found := r.message()
		found.Name = r.text(syntax.Value{Expr: call.Args[0], In: in})
		found.does = []work{{syntax.Value{Expr: call.Args[len(call.Args)-1], In: in}, call}}
		if !r.processor(&found, call, in) {
			found.guards = r.everyProcessor(name)
		}
		return found
	}
}

// processor reads what a handler has from the processor that it is added to; false when that can't be seen.
func (r *reader) processor(of *way, handler *ast.CallExpr, in *syntax.Frame) (found bool) {
	added := r.added[handler]
	if added == nil {
		return false
	}
	if syntax.Method(added) == "AddHandlersGroup" {
		of.Name = r.text(syntax.Value{Expr: added.Args[0], In: in}) + "." + r.workName(of.does)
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
		for _, one := range r.Field(config, "OnHandle") {
			of.guards = append(of.guards, r.middleware(one)...)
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

// everyProcessor are the guards that all processors for a kind of handler have.
func (r *reader) everyProcessor(handler string) (all []*guard) {
	made := map[string]string{
		"NewCommandHandler": "NewCommandProcessorWithConfig", "NewEventHandler": "NewEventProcessorWithConfig",
		"NewGroupEventHandler": "NewEventGroupProcessorWithConfig",
	}[handler]
	for _, one := range r.processors[made] {
		var own []*guard
		for _, handle := range r.Field(syntax.Value{Expr: one.Args[len(one.Args)-1]}, "OnHandle") {
			own = append(own, r.middleware(handle)...)
		}
		if len(own) == 0 {
			return nil
		}
		all = append(all, own...)
	}
	return all
}

// once reads what a program does once by itself, as with billing.Do.
func (r *reader) once(call *ast.CallExpr) func(*syntax.Frame) way {
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) < 3 {
		return nil
	}
	kind := map[string]design.Kind{"Do": design.Call, "Perform": design.Call, "RunOnce": design.Job, "Start": design.Saga}[selector.Sel.Name]
	if kind == "" || len(r.guardOf(syntax.Value{Expr: selector.X})) == 0 {
		return nil
	}
	if kind != design.Saga {
		r.done[call] = ast.Unparen(call.Args[len(call.Args)-1])
	}
	return func(in *syntax.Frame) way {
		found := way{Action: design.Action{Kind: kind}, guards: r.guardOf(syntax.Value{Expr: selector.X, In: in})}
		given := syntax.Value{Expr: call.Args[1], In: in}
		if request, set := r.set(given, "Key"); set { // of a consumer.Request
			given = request
		}
		found.Key, found.Scope = r.given(given)
		if kind == design.Job {
			found.Key = fact(design.Key{How: "the job and its window of time", By: design.Derived}, r.at(call))
			found.Scope = fact(design.Everyone, r.at(call))
			found.Again = append(found.Again, known(design.CronOverlap, ""))
		}
		if kind != design.Saga { // a saga's data
			found.does = []work{{syntax.Value{Expr: call.Args[len(call.Args)-1], In: in}, call}}
		}
		return found
	}
}

// scheduled reads a job of package jobs, which has a run for each time of its schedule.
func (r *reader) scheduled(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Job, fact(design.Lease, r.at(g.made))
	g.Retention = known(consumer.DefaultRetention, whyRetention)
	g.Lease = r.length(config, "Lease", known(jobs.DefaultLease, "it outlasts a database failover"))
	g.Key, g.Scope = fact(design.Key{How: "the time of its schedule", By: design.Derived}, r.at(g.made)), fact(design.Everyone, r.at(g.made))
	paths := map[string]design.Path{"SafeToRepeat": design.Repeat, "Manual": design.Decide}
	if path, at := r.option(config, "Recovery"); paths[path] != "" {
		g.Recovery = fact(design.Recovery{Path: paths[path]}, at)
	}
}

// times reads what such a job does.
func (r *reader) times(call *ast.CallExpr) func(*syntax.Frame) way {
	if from, name := r.Outside(call.Fun); from != inJobs || name != "New" || len(call.Args) != 2 {
		return nil
	}
	return func(in *syntax.Frame) way {
		found := way{Action: design.Action{Kind: design.Job, Again: []design.Fact[design.Sender]{known(design.CronOverlap, "")}}}
		found.guards = r.guardOf(syntax.Value{Expr: call, In: in})
		for _, one := range r.Field(syntax.Value{Expr: call.Args[1], In: in}, "Do") {
			found.does = append(found.does, work{one, call})
		}
		return found
	}
}
