package program

import (
	"go/ast"
	"path"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// join gives what was found to the actions that it belongs to.
func (r *reader) join() {
	performs := make(map[*guard]bool)
	for _, one := range r.steps {
		if by := r.guards[one.by]; by != nil {
			by.does = append(by.does, one.work)
			performs[by] = true
		}
	}
	comes := make(map[*guard]bool)
	var unguarded []way
	for _, one := range r.ways {
		one.guards = slices.DeleteFunc(one.guards, func(by *guard) bool { return by.lets(one) })
		if len(one.guards) == 0 {
			unguarded = append(unguarded, one)
			continue
		}
		for _, by := range unique(one.guards) {
			r.add(by, one, comes[by])
			comes[by] = true
		}
	}
	r.dropUnused(func(one *guard) bool { return performs[one] || comes[one] })
	var open []*guard
	for _, one := range unguarded {
		at := slices.IndexFunc(r.order, func(g *guard) bool { return !performs[g] && (!comes[g] || g.Wiring.Known()) && g.namedLike(one) })
		if at < 0 {
			open = append(open, &guard{Action: one.Action, program: one.program, does: one.does})
			continue
		}
		by := r.order[at]
		r.add(by, one, comes[by])
		comes[by], by.Wiring = true, fact(design.ByName, one.Places...)
	}
	for _, one := range r.order {
		if performs[one] && !comes[one] {
			one.Kind = design.Call
			r.calledBySaga(one)
		}
		if !performs[one] && !comes[one] && one.Kind != design.Saga && one.Kind != design.Webhook {
			one.Wiring = fact(design.NoHandler, one.Places...)
		}
		r.finish(one)
	}
	for _, one := range open {
		r.finish(one)
		if one.takesEffect() {
			if !one.Wiring.Known() {
				one.Guard = fact(design.Nothing, one.Places[0])
			}
			if one.Kind == design.Message {
				one.Key = r.carried(one.does)
			}
			r.order = append(r.order, one)
		}
	}
	r.findCallers()
	r.findStarters(open)
	r.findMakers()
	r.name()
	for _, one := range r.order {
		one.Program = one.program
		r.facts.Actions = append(r.facts.Actions, one.Action)
	}
}

// findMakers follows the topic of each consumer to its producers. How a key is read does not show who has made it.
func (r *reader) findMakers() {
	for _, one := range r.order {
		if one.Kind != design.Message || one.Key.Is.By != design.Server || one.Guard.Is == design.Nothing {
			continue
		}
		topics := strings.Split(one.Topic.Is, ", ")
		feeds := func(sent design.Fact[design.Publication]) bool {
			return sent.Is.Topic != "" && slices.Contains(topics, sent.Is.Topic)
		}
		one.MakerAssumed = true
		for _, producer := range r.order {
			if !slices.ContainsFunc(producer.Publishes, feeds) {
				continue
			}
			if one.MakerAssumed = false; producer.Kind == design.Webhook {
				one.Key.Is.By = design.Other
			}
		}
	}
}

// namedLike reports whether a guard is a consumer with the name of a handler of its program.
func (g *guard) namedLike(handler way) bool {
	together := g.program == handler.program || g.program == "" || handler.program == ""
	return together && g.Kind == design.Message && handler.Kind == design.Message && (g.Name == handler.Name || g.Name == handler.group)
}

// calledBySaga gives a consumer the keys of the saga whose steps it performs: one for each step, in its scope.
func (r *reader) calledBySaga(one *guard) {
	if !one.Key.Known() {
		one.Key = fact(design.Key{How: sagasStep, By: design.Server}, r.at(one.made))
	}
	for _, saga := range r.order {
		calls := slices.ContainsFunc(saga.Steps, func(step design.Step) bool { return step.By == one.Name })
		if calls && saga.program == one.program && !one.Scope.Known() {
			one.Scope = saga.Scope
		}
	}
}

func unique(guards []*guard) (all []*guard) {
	for _, one := range guards {
		if !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return all
}

// add gives a guard one of its ways.
func (r *reader) add(to *guard, one way, more bool) {
	if to.Kind != design.Webhook && to.Kind != design.Request && (!more || one.Kind == design.Message) {
		to.Kind = one.Kind
	}
	if !to.Key.Known() {
		to.Key, to.Scope = one.Key, one.Scope
	}
	if one.Fingerprint.Is && !to.Fingerprint.Is {
		to.Fingerprint = one.Fingerprint
	}
	for _, returned := range one.Publishes { // a consumer stores them, whichever publisher the router has
		returned.Is.Via, returned.Is.Order = design.Outbox, to.order
		to.Publishes = append(to.Publishes, returned)
	}
	to.does, to.Commands = append(to.does, one.does...), to.Commands || one.Commands
	join(&to.Topic, one.Topic)
	join(&to.Broker, one.Broker)
	join(&to.Route, one.Route)
	for _, sender := range one.Again {
		if to.Kind != design.Webhook && !slices.ContainsFunc(to.Again, func(known design.Fact[design.Sender]) bool { return known.Is == sender.Is }) {
			to.Again = append(to.Again, sender)
		}
	}
}

// join adds a text to a fact that may have several.
func join(to *design.Fact[string], more design.Fact[string]) {
	switch {
	case !more.Known() || slices.Contains(strings.Split(to.Is, ", "), more.Is):
	case !to.Known():
		*to = more
	default:
		to.Is += ", " + more.Is
		to.From = append(to.From, more.From...)
	}
}

// finish looks at what an action does.
func (r *reader) finish(one *guard) {
	if one.Guard.Is == design.Transaction {
		for _, does := range one.does {
			r.givesContext(does.run)
		}
	}
	found, runs := r.effects(one.does)
	one.Publishes, one.Commit = r.publications(one, found), found.commit()
	if !one.Commit.Known() && one.Guard.Is == design.Transaction && len(runs) > 0 && !found.delegates && !one.Sends(design.Outbox) {
		one.Commit = fact(design.NoTransaction, one.Places...)
	}
	one.OtherWrites, one.starts = found.otherWrites, found.starts
	for i, write := range found.writes {
		if found.random && len(write.Is.Fresh) == 0 { // the ID may reach it in a struct
			found.writes[i].Is.Fresh = []string{design.SomeColumn}
		}
	}
	one.delegates = found.delegates && len(one.Publishes)+len(found.writes)+len(found.changes)+len(found.asked()) == 0
	one.Writes, one.Changes, one.Calls, one.Deals, one.runs = found.writes, found.changes, found.asked(), found.deals, runs
	if found.events && one.Kind == design.Request {
		one.Kind, one.Again = design.Webhook, []design.Fact[design.Sender]{known(design.WebhookResend, "")}
	}
	if !one.Does.Known() {
		one.Does = r.purpose(one.does)
	}
	if one.Name == "" {
		one.Name = r.workName(one.does)
	}
}

// takesEffect reports whether an unprotected action is worth listing. Messages and webhooks always are; others are if
// they write, publish or call a service.
func (g *guard) takesEffect() bool {
	route := g.Route.Is
	if strings.HasPrefix(route, "GET ") || strings.HasPrefix(route, "HEAD ") || g.delegates {
		return false
	}
	return g.Kind == design.Message || g.Kind == design.Webhook || len(g.Writes)+len(g.Changes)+len(g.Calls)+len(g.Publishes) > 0
}

// findCallers looks for functions that call providers and that nothing found so far runs.
func (r *reader) findCallers() {
	for _, in := range r.Packages {
		if !in.Asked || r.idle[in] {
			continue
		}
		for _, f := range in.Files {
			for _, declared := range f.Decls {
				function, is := declared.(*ast.FuncDecl)
				if !is || function.Body == nil || r.visited[function] {
					continue
				}
				if found := r.direct(function); len(found.calls) > 0 {
					one := &guard{program: r.programs[in]}
					one.Name, one.Kind, one.Calls, one.Deals = function.Name.Name, design.Call, found.calls, found.deals
					one.Places = append(one.Places, r.at(function))
					one.Guard, one.Does = fact(design.Nothing, r.at(function)), r.sentence(function)
					r.order = append(r.order, one)
				}
			}
		}
	}
}

// name makes the names of actions unique. Actions of different programs get as much of their folder as a prefix as is
// needed; other actions with the same name are merged.
func (r *reader) name() {
	byName := make(map[string][]*guard)
	for _, one := range r.order {
		byName[one.Name] = append(byName[one.Name], one)
	}
	for name, all := range byName {
		programs := make(map[string]bool)
		for _, one := range all {
			programs[one.program] = true
		}
		if len(programs) == 1 {
			continue
		}
		for parts := 1; parts < 10; parts++ {
			short := make(map[string]bool)
			for program := range programs {
				short[ending(program, parts)] = true
			}
			if len(short) < len(programs) {
				continue
			}
			for _, one := range all {
				if one.program == "" {
					continue
				}
				one.Name = ending(one.program, parts) + "/" + name
				if one.Guard.Is != design.Nothing {
					one.Registered = name
					r.performedBy(one)
				}
			}
			break
		}
	}
	seen := make(map[string]*guard)
	for _, one := range r.order {
		if one.Guard.Is != design.Nothing {
			seen[one.Name] = one
		}
	}
	for _, one := range r.order {
		if one.Guard.Is == design.Nothing && seen[one.Name] != nil {
			one.Name += " (unprotected)" // beside a consumer of that name
		}
	}
	clear(seen)
	r.order = slices.DeleteFunc(r.order, func(one *guard) bool {
		first := seen[one.Name]
		if first == nil {
			seen[one.Name] = one
			return false
		}
		first.merge(one)
		return true
	})
}

// merge adds what another place has of the same action.
func (g *guard) merge(more *guard) {
	for _, place := range more.Places {
		if !slices.Contains(g.Places, place) {
			g.Places = append(g.Places, place)
		}
	}
	join(&g.Topic, more.Topic)
	join(&g.Broker, more.Broker)
	join(&g.Route, more.Route)
	all := effect{writes: g.Writes, calls: g.Calls, deals: g.Deals, publishes: g.Publishes}
	for _, one := range []design.Fact[design.Commit]{g.Commit, more.Commit} {
		if one.Known() {
			all.commits = append(all.commits, one)
		}
	}
	for _, one := range more.Publishes {
		all.publish(one)
	}
	for _, one := range more.Writes {
		all.write(one)
	}
	for _, one := range more.Calls {
		all.called(one)
	}
	for _, one := range more.Deals {
		all.deal(one)
	}
	g.Writes, g.Calls, g.Deals, g.Publishes, g.Commit = all.writes, all.calls, all.deals, all.publishes, all.commit()
	g.Changes, g.OtherWrites = append(g.Changes, more.Changes...), g.OtherWrites || more.OtherWrites
	if !g.Does.Known() {
		g.Does = more.Does
	}
}

// performedBy tells the sagas of its program what a consumer is called now.
func (r *reader) performedBy(renamed *guard) {
	for _, one := range r.order {
		for i := range one.Steps {
			if one.program == renamed.program && one.Steps[i].By == renamed.Registered {
				one.Steps[i].By = renamed.Name
			}
		}
	}
}

// ending are the last parts of a folder's path.
func ending(dir string, parts int) string {
	all := strings.Split(path.Clean(dir), "/")
	return strings.Join(all[max(0, len(all)-parts):], "/")
}
