package program

import (
	"go/ast"
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/design/syntax"
	"github.com/oncebox/oncebox/internal/engine/defaults"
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
		if selector.Sel.Name == "AddHandler" && r.returnsMessages(found.does) {
			returned := r.through(arg(4))
			returned.Topic = r.text(arg(3))
			found.Publishes = append(found.Publishes, fact(returned, r.at(call.Args[3])))
		}
		return found
	}
}

// returnsMessages reports whether a handler may return anything but nil.
func (r *reader) returnsMessages(does []work) bool {
	for _, one := range does {
		functions := r.runs(one.run)
		if len(functions) == 0 || slices.ContainsFunc(functions, func(f syntax.Function) bool { return f.Body() != nil && len(r.Results(f, 0)) > 0 }) {
			return true
		}
	}
	return false
}

// message returns an entry point for a broker's messages.
func (r *reader) message() way {
	return way{Action: design.Action{Kind: design.Message, Again: []design.Fact[design.Sender]{known(design.Redelivery, "")}}}
}

// once reads what a program does once by itself, as with billing.Do or billing.Deliver.
func (r *reader) once(call *ast.CallExpr) func(*syntax.Frame) way {
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) < 3 {
		return nil
	}
	kind := map[string]design.Kind{"Deliver": design.Message, "Do": design.Call, "Perform": design.Call, "RunOnce": design.Job, "Start": design.Saga}[selector.Sel.Name]
	if kind == "" || len(r.guardOf(syntax.Value{Expr: selector.X})) == 0 {
		return nil
	}
	if kind != design.Saga {
		r.done[call] = ast.Unparen(call.Args[len(call.Args)-1])
	}
	return func(in *syntax.Frame) way {
		found := way{Action: design.Action{Kind: kind}, guards: r.guardOf(syntax.Value{Expr: selector.X, In: in})}
		given := syntax.Value{Expr: call.Args[1], In: in}
		if kind == design.Message { // its key is the consumer's
			found.Action = r.message().Action
			if topic, set := r.set(given, "Topic"); set && r.text(topic) != "" {
				found.Topic = fact(r.text(topic), r.at(topic.Expr))
			}
			found.does = []work{{syntax.Value{Expr: call.Args[2], In: in}, call}}
			return found
		}
		if request, set := r.set(given, "Key"); set { // of a consumer.Request
			if compared, set := r.set(given, "Fingerprint"); set {
				found.Fingerprint = fact(true, r.at(compared.Expr))
			}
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
	g.Retention = known(consumer.DefaultRetention, r.facts.Worded(whyRetention))
	g.Lease = r.length(config, "Lease", known(defaults.JobLease, "it outlasts a database failover"))
	g.Key, g.Scope = fact(design.Key{How: "the time of its schedule", By: design.Derived}, r.at(g.made)), fact(design.Everyone, r.at(g.made))
	g.MaxAttempts = r.maxAttempts(config, defaults.JobMaxAttempts)
	paths := map[string]design.Path{"SafeToRepeat": design.Repeat, "Manual": design.Decide}
	if path, at := r.option(config, "Recovery"); paths[path] != "" {
		g.Recovery = fact(design.Recovery{Path: paths[path]}, at)
	}
}

func (r *reader) isAddJob(call *ast.CallExpr) bool {
	return len(call.Args) == 3 && r.ofService(call, "AddJob") != ""
}

// scheduledWrites reads a job whose runs are one transaction each.
func (r *reader) scheduledWrites(g *guard, config syntax.Value) {
	r.scheduled(g, config)
	g.Guard, g.Lease = fact(design.Transaction, r.at(g.made)), design.Fact[time.Duration]{}
	g.Recovery = fact(design.Recovery{Path: design.RollBack}, r.at(g.made))
}

// times reads what such a job does.
func (r *reader) times(call *ast.CallExpr) func(*syntax.Frame) way {
	if from, name := r.Outside(call.Fun); len(call.Args) == 0 || (from != inJobs || name != "New") && r.ofService(call, "Job") == "" && !r.isAddJob(call) {
		return nil
	}
	return func(in *syntax.Frame) way {
		found := way{Action: design.Action{Kind: design.Job, Again: []design.Fact[design.Sender]{known(design.CronOverlap, "")}}}
		found.guards = r.guardOf(syntax.Value{Expr: call, In: in})
		if r.isAddJob(call) {
			run := syntax.Value{Expr: call.Args[2], In: in}
			r.givesTx(run)
			found.does = []work{{run, call}}
		}
		for _, one := range r.Field(configOf(call, in), "Do") {
			found.does = append(found.does, work{one, call})
		}
		return found
	}
}
