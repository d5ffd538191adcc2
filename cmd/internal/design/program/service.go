package program

import (
	"go/ast"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// served is what a service of the root package is given with a handler.
type served struct {
	service syntax.Value
	by      *ast.CallExpr
	// recovery is that of a leased handler.
	recovery syntax.Value
	// takes is the type of its messages. It is zero for the answers to sagas.
	takes messageType
	// commands means that it takes a saga's command with its compensation.
	commands bool
}

// ofService returns the name of the root package's function, or of the service's method, that call calls. It looks only
// for the given names.
func (r *reader) ofService(call *ast.CallExpr, names ...string) string {
	from, name := r.Outside(call.Fun)
	if from == oncebox && slices.Contains(names, name) {
		return name
	}
	name = syntax.Method(call)
	if from == "" && slices.Contains(names, name) && slices.Contains(r.madeBy(syntax.Value{Expr: call.Fun.(*ast.SelectorExpr).X}), oncebox) {
		return name
	}
	return ""
}

// adders has the number of arguments of each call that adds a handler.
var adders = map[string]int{
	"Handle": 4, "HandleAll": 4, "HandleLeased": 6, "HandleCommand": 5, "HandleCommandLeased": 8, "Await": 5, "SagaAnswers": 2, "Guard": 2, "Endpoint": 2,
}

// handled reads a handler that is added to a service.
func (r *reader) handled(call *ast.CallExpr) func(*syntax.Frame) way {
	name := r.ofService(call, slices.Collect(maps.Keys(adders))...)
	if name == "" || len(call.Args) != adders[name] {
		return nil
	}
	return func(in *syntax.Frame) way {
		var args []syntax.Value
		for _, one := range call.Args {
			args = append(args, syntax.Value{Expr: one, In: in})
		}
		found := r.message()
		switch name {
		case "Guard", "Endpoint":
			if name == "Endpoint" {
				r.givesRequestAndTx(args[1])
			}
			found = way{Action: design.Action{Kind: design.Request, Again: []design.Fact[design.Sender]{known(design.ClientRetry, "")}}}
			found.does, _ = r.handler(args[1], call)
			found.guards = r.guardOf(syntax.Value{Expr: call, In: in})
			return found
		case "SagaAnswers":
			args = slices.Insert(args, 0, syntax.Value{Expr: call.Fun.(*ast.SelectorExpr).X, In: in})
			found.served = &served{service: args[0], by: call}
		case "Handle", "HandleAll":
			found.served = &served{service: args[0], by: call, takes: r.takenBy(args[3], 2)}
			found.does = []work{{args[3], call}}
			r.givesTx(args[3])
		case "HandleLeased":
			found.served = &served{service: args[0], by: call, recovery: args[3], takes: r.takenBy(args[4], 1)}
			found.does = []work{{args[4], call}, {args[5], call}}
			r.givesTx(args[5])
		case "HandleCommand":
			found.served = &served{service: args[0], by: call, takes: r.takenBy(args[3], 2), commands: true}
			found.does = []work{{args[3], call}, {args[4], call}}
			r.givesTx(args[3])
			r.givesTx(args[4])
		case "HandleCommandLeased":
			found.served = &served{service: args[0], by: call, recovery: args[3], takes: r.takenBy(args[4], 1), commands: true}
			found.does = []work{{args[4], call}, {args[5], call}, {args[6], call}, {args[7], call}}
			r.givesTx(args[5])
			r.givesTx(args[7])
		case "Await":
			found.served = &served{service: args[0], by: call, takes: r.takenBy(args[3], 0)}
		}
		found.Name, found.Broker = r.text(args[1]), r.brokerOf(args[0])
		if topic := r.text(args[2]); topic != "" {
			found.Topic = fact(topic, r.at(args[2].Expr))
		}
		return found
	}
}

// givesTx notes that the second parameter of a handler is the transaction of its claim.
func (r *reader) givesTx(handler syntax.Value) {
	r.givesContext(handler)
	for _, one := range r.Functions(handler) {
		if tx := r.Parameter(one, 1); tx != nil {
			r.txs[tx] = true
		}
	}
}

// givesRequestAndTx is givesTx for the handler of an endpoint.
func (r *reader) givesRequestAndTx(handler syntax.Value) {
	for _, one := range r.Functions(handler) {
		if request := r.Parameter(one, 1); request != nil {
			r.contexts[request] = true
		}
		if tx := r.Parameter(one, 2); tx != nil {
			r.txs[tx] = true
		}
	}
}

// hookOfService gives a handler of package cqrs the consumer that a service makes for it.
func (r *reader) hookOfService(of *way, hook syntax.Value) {
	for _, one := range r.Origins(hook) {
		call, is := one.Expr.(*ast.CallExpr)
		if is && r.ofService(call, "Events", "EventGroups", "Commands") != "" {
			of.served = &served{service: syntax.Value{Expr: call.Fun.(*ast.SelectorExpr).X, In: one.In}, by: call, takes: r.takenBy(of.does[0].run, 1)}
		}
	}
}

// serve makes the consumers of services: one for all handlers with the same name.
func (r *reader) serve() {
	type id struct{ program, name string }
	var ids []id
	handlers := make(map[id][]*way)
	for i, one := range r.ways {
		if one.served == nil {
			continue
		}
		at := id{one.program, one.Name}
		if one.group != "" {
			at.name = one.group
		} else if one.Name == "" {
			at.name = r.workName(one.does) // only the running program knows the name
		}
		if handlers[at] == nil {
			ids = append(ids, at)
		}
		handlers[at] = append(handlers[at], &r.ways[i])
	}
	for _, at := range ids {
		first := handlers[at][0]
		g := &guard{made: first.served.by, program: at.program}
		g.Name, g.Served, g.NameAssumed = at.name, true, first.Name == "" && first.group == ""
		var types []messageType
		for _, one := range handlers[at] {
			if one.served.by != g.made {
				g.alsoBy = append(g.alsoBy, one.served.by)
			}
			one.guards, g.Places = append(one.guards, g), append(g.Places, one.Places...)
			types = append(types, one.served.takes)
		}
		if settings := r.settingsOf(g); first.served.recovery.Expr != nil {
			r.performs(g, settings, first.served.recovery)
		} else {
			r.transactional(g, settings)
		}
		if first.served.commands && g.Retention.Known() && g.Retention.Is < defaults.SagaRetention {
			g.Retention = known(defaults.SagaRetention, "a command's result is kept for its compensation")
		}
		r.outlast(g, first.served.service)
		if syntax.Method(g.made) == "SagaAnswers" {
			g.Does = fact(answersSagas, g.Places...)
			g.Key, g.Scope = fact(design.Key{How: "message id", By: design.Server}, g.Places...), fact(design.Everyone, g.Places...)
		} else {
			r.keyedByTypes(g, types)
		}
		if r.ofService(first.served.by, "Await") != "" {
			g.Does = fact(awaitsEvents, g.Places...)
		}
		if first.served.commands {
			g.Key, g.Scope, g.ByType = fact(design.Key{How: sagasStep, By: design.Server}, g.Places...), fact(design.Everyone, g.Places...), false
		}
		r.order = append(r.order, g)
	}
}

// performs reads a leased consumer of a service.
func (r *reader) performs(g *guard, settings, recovery syntax.Value) {
	r.leased(g, settings)
	if r.unset(settings, "Recovery") {
		r.recovery(g, recovery)
	}
}

// margin is how much longer than its horizon a service keeps a consumer's claims.
const margin = 24 * time.Hour

// outlast raises the retention as a service does.
func (r *reader) outlast(g *guard, service syntax.Value) {
	if !g.Horizon.Known() && r.unset(r.settingsOf(g), "Horizon") {
		if broker, set := r.set(r.configOfService(service), "Broker"); set {
			g.Horizon = r.length(broker, "Horizon", g.Horizon)
		}
	}
	if g.Horizon.Known() && g.Retention.Why == whyAtLeast {
		g.Retention.Why = r.facts.Worded(whyRetention)
	}
	switch {
	case !g.Retention.Known(), !g.Horizon.Known() && g.Retention.Why == whyAtLeast:
	case !g.Horizon.Known() && r.brokerOf(service).Is == "sql":
		g.Retention.Why = "the SQL queue keeps messages without a limit; one that is replayed after its claim was removed becomes a dead letter"
	case !g.Horizon.Known():
		g.Retention.Why = "the service raises this at its start if the topic has a longer time limit, but not if it has none"
	case g.Horizon.Is+margin > g.Retention.Is:
		g.Retention = fact(g.Horizon.Is+margin, g.Horizon.From...)
	}
}

// configOfService is the oncebox.Config of a service; zero if it can't be seen.
func (r *reader) configOfService(service syntax.Value) syntax.Value {
	one, _ := r.made(service)
	if call, is := one.Expr.(*ast.CallExpr); is && len(call.Args) == 2 {
		return syntax.Value{Expr: call.Args[1], In: one.In}
	}
	return syntax.Value{}
}

// brokerOf is who brings the messages of a service.
func (r *reader) brokerOf(service syntax.Value) (found design.Fact[string]) {
	broker, set := r.set(r.configOfService(service), "Broker")
	if !set {
		return found
	}
	if subscribers := r.results(broker, "Subscriber"); len(subscribers) == 1 && slices.Contains(r.madeBy(broker), oncebox+"/broker/pubsub") {
		return r.broker(subscribers[0])
	}
	return r.broker(broker)
}

// service reads what a service runs beside its handlers.
func (r *reader) service(call *ast.CallExpr) {
	runs := func(unless string) bool {
		off, _ := r.option(syntax.Value{Expr: call.Args[1]}, unless)
		return off == "" || off == "false"
	}
	if !r.facts.Database.Known() && !r.onBackend(call) {
		r.facts.Database = fact("PostgreSQL", r.at(call))
	}
	if runs("NoSweeper") && !r.facts.Sweeps.Known() {
		r.facts.Sweeps = fact("sweeper", r.at(call))
	}
	if runs("NoRelay") && !r.facts.On(design.Redis) {
		r.relays(strings.Replace(r.brokerOf(syntax.Value{Expr: call}).Is, "nats", "jetstream", 1), call)
	}
	if runs("NoMetrics") {
		r.facts.Metrics = fact(true, r.at(call))
	}
}
