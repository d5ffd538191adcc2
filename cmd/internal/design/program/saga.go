package program

import (
	"go/ast"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// attempts is how many runs of a step may fail where saga.Retry says nothing.
const attempts = 10

// saga reads the definition of a saga.
func (r *reader) saga(g *guard, config syntax.Value) {
	g.Kind, g.Guard = design.Saga, fact(design.Steps, r.at(g.made))
	g.Recovery = known(design.Recovery{Path: design.Resume}, "the result of each step is stored with the saga")
	g.Retention = r.length(config, "Retention", known(defaults.SagaRetention, "until then, a second start joins the first saga"))
	g.Observes = known(false, "")
	r.fingerprint(g, config)
	var names []string
	if steps, set := r.set(config, "Steps"); set {
		for _, one := range r.Elements(steps) {
			step := r.step(g, one)
			g.Steps = append(g.Steps, step)
			names = append(names, step.Name)
		}
	}
	if end, set := r.set(config, "RolledBack"); set {
		g.RolledBack, _ = r.performed(g, end)
	}
	if last := len(names) - 1; last > 0 {
		g.Does = fact("runs "+strings.Join(names[:last], ", ")+" and "+names[last]+", or compensates them", r.at(g.made))
	}
}

func (r *reader) step(g *guard, of syntax.Value) design.Step {
	step := design.Step{Attempts: attempts}
	for _, one := range r.Field(of, "Name") {
		step.Name = r.nameOr(one, "…")
	}
	for _, one := range r.Field(of, "Do") {
		if step.Kind, step.By = r.performed(g, one); step.Kind == awaited {
			step.Kind, step.Event = "commanded", true
		}
	}
	for _, one := range r.Field(of, "Compensate") {
		step.Undo, _ = r.performed(g, one)
	}
	pivot, _ := r.option(of, "Pivot")
	step.Pivot = pivot == "true"
	step.Harmless = len(r.Field(of, "NoCompensation")) > 0
	for _, one := range r.Field(of, "Retry") {
		for _, most := range r.Field(one, "MaxAttempts") {
			if number, is := r.number(most); is {
				step.Attempts = int(number)
			}
		}
	}
	return step
}

// performed reads an action of a step: its kind, and the consumer that performs it. What it does is the
// saga's, or that consumer's.
func (r *reader) performed(g *guard, action syntax.Value) (kind, by string) {
	for _, one := range r.Origins(action) {
		call, is := one.Expr.(*ast.CallExpr)
		if !is || len(call.Args) == 0 {
			continue
		}
		from, name := r.Outside(call.Fun)
		if kind := r.typedAction(g, call, one.In); kind != "" {
			return kind, ""
		}
		if from != inSaga {
			continue
		}
		switch name {
		case "Local":
			g.does = append(g.does, work{syntax.Value{Expr: call.Args[0], In: one.In}, call})
			return "local", ""
		case "Command":
			for _, send := range r.Functions(syntax.Value{Expr: call.Args[0], In: one.In}) {
				for _, message := range r.Results(send, 0) {
					if sent := r.outgoing(message); sent.Topic != "" || !r.unset(message, "Topic") { // not the one beside an error
						g.Publishes = append(g.Publishes, fact(sent, r.at(call)))
					}
				}
			}
			return "commanded", ""
		case "Leased":
			return "leased", r.performer(call, one.In)
		}
	}
	return "", ""
}

// awaited is what performed returns for a step that waits for an event.
const awaited = "awaited"

// typedAction reads an action that a service makes, and returns its kind, or "" for any other call.
func (r *reader) typedAction(g *guard, call *ast.CallExpr, in *syntax.Frame) string {
	argument := func(at int) syntax.Value { return syntax.Value{Expr: call.Args[at], In: in} }
	switch name := r.ofService(call, "Step", "Send", "Request", "Await"); {
	case name == "Step" && len(call.Args) == 2:
		r.givesTx(argument(1))
		g.does = append(g.does, work{argument(1), call})
		return "local"
	case name == "Await":
		return awaited
	case name != "" && len(call.Args) > 2:
		g.Publishes = append(g.Publishes, fact(design.Publication{Via: design.Outbox, Topic: r.text(argument(1))}, r.at(call)))
		return "commanded"
	}
	return ""
}

// performer is the name of the consumer that performs a leased step, which gets what the step does.
func (r *reader) performer(call *ast.CallExpr, in *syntax.Frame) string {
	performs := syntax.Value{Expr: call.Args[0], In: in}
	for _, one := range r.Origins(performs) {
		if made, read := r.makes(one.Expr); read != nil {
			name := r.nameOf(made, one.In)
			if len(call.Args) > 1 {
				r.steps = append(r.steps, performedStep{guardID{made, name}, work{syntax.Value{Expr: call.Args[1], In: in}, call}})
			}
			return name
		}
	}
	return ""
}

// start is a call of Start for a saga.
type start struct {
	saga *guard
	call *ast.CallExpr
}

// startsOf returns a start for each saga that a node may start.
func (r *reader) startsOf(node ast.Node, in *syntax.Frame) (all []start) {
	call, is := node.(*ast.CallExpr)
	if !is || len(call.Args) != 3 {
		return nil
	}
	if method, is := call.Fun.(*ast.SelectorExpr); is && method.Sel.Name == "Start" {
		for _, one := range r.guardOf(syntax.Value{Expr: method.X, In: in}) {
			if one.Kind == design.Saga {
				all = append(all, start{one, call})
			}
		}
	}
	return all
}

// started notes the start of a saga, which commits with the claim of its handler.
func (w *walk) started(call *ast.CallExpr, in *syntax.Frame) {
	if found := w.startsOf(call, in); len(found) > 0 {
		w.starts, w.commits = append(w.starts, found...), append(w.commits, fact(design.WithClaim, w.at(call)))
	}
}

// findStarters lets a saga be repeated by whatever starts it, if all its starts are known. unguarded are the actions without a guard.
func (r *reader) findStarters(unguarded []*guard) {
	by := make(map[start][]*guard)
	for _, one := range unique(slices.Concat(r.order, unguarded)) {
		for _, own := range one.starts {
			if by[own] = append(by[own], one); one.Does.Is == "" {
				one.Does = fact(startsSaga, r.at(own.call))
			}
		}
	}
	unknown := make(map[*guard]bool)
	var known []start
	r.each(func(_ *syntax.Package, node ast.Node) {
		for _, one := range r.startsOf(node, nil) {
			unknown[one.saga], known = unknown[one.saga] || len(by[one]) == 0, append(known, one)
		}
	})
	for _, one := range known {
		for _, starter := range by[one] {
			for _, sender := range starter.Senders() {
				if !unknown[one.saga] && !slices.ContainsFunc(one.saga.Again, func(has design.Fact[design.Sender]) bool { return has.Is == sender }) {
					one.saga.Again = append(one.saga.Again, fact(sender, r.at(one.call)))
				}
			}
		}
	}
}
