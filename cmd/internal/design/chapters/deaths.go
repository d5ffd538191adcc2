package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// death returns the scenario in which an action's process is killed mid-run.
func death(a design.Action) scenario {
	lease := "its lease has expired"
	if a.Lease.Known() {
		lease = span(a.Lease.Is) + " have passed"
	}
	one := scenario{
		name: document.Textf("Crash of `%s`", a.Name), comes: document.Textf("its process is killed mid-run; the intent is retried"),
		always: effect(a), from: once(a.Recovery.From, a.Lease.From),
	}
	meanwhile := "it waits"
	if a.Kind == design.Request {
		meanwhile = "it waits or gets 409"
	}
	switch a.Recovery.Is.Path {
	case design.Repeat:
		one.gets = document.Textf("%s until %s; then it runs", meanwhile, lease)
		switch {
		case len(a.Calls) > 0 && recognised(a):
			one.gets = document.Textf("%s until %s; then the provider gets the same key and recognises the retry", meanwhile, lease)
		case len(a.Calls) > 0:
			one.gets = document.Textf("%s until %s; then it is parked for an operator, if a call may have arrived", meanwhile, lease)
		}
	case design.Ask:
		one.gets = document.Textf("%s until %s; then the outcome is looked up at the remote service", meanwhile, lease)
	case design.Decide:
		one.gets = document.Textf("nothing is repeated; it is parked for an operator")
		one.always = document.Textf("%s at most", one.always)
	case design.Abandon:
		one.gets = document.Textf("it is abandoned, and never runs again")
		one.always = document.Textf("%s at most", one.always)
	case design.Resume:
		one.gets = document.Textf("another process resumes at the same step")
	default: // it is in a transaction, or will be
		one.gets = document.Textf("nothing was written, so it runs")
	}
	return one
}

// recognised reports whether every provider of an action recognises a retry, even after a lost answer.
func recognised(a design.Action) bool {
	for _, one := range a.Calls {
		if profile, _ := design.Profile(one.Is); tries(profile) <= 0 {
			return false
		}
	}
	return true
}

// repeats returns a duplicate scenario for each kind of action other than first's.
func repeats(actions []design.Action, first design.Action) (found []scenario) {
	for _, kind := range []design.Kind{design.Message, design.Webhook, design.Job, design.Call} {
		others := some(actions, func(a design.Action) bool { return a.Kind == kind && kind != first.Kind && !a.Observes.Is })
		if len(others) == 0 {
			continue
		}
		a := others[0]
		one := scenario{
			name: document.Textf("Duplicate for `%s`", a.Name), comes: document.Textf("`%s` is called again with the same key", a.Name), gets: document.Textf("it does not run"),
			always: effect(a), from: a.Key.From,
		}
		switch kind {
		case design.Message:
			one.comes = document.Textf("a message for `%s` is redelivered", a.Name)
			one.gets = document.Textf("it is acknowledged, and the handler does not run")
		case design.Webhook:
			one.comes, one.gets, one.always = document.Textf("an event for `%s` is redelivered", a.Name), document.Textf("200"), document.Textf("stored once")
		}
		found = append(found, one)
	}
	return found
}

// deaths returns the crash scenarios of the other actions, one for each distinct result.
func deaths(actions []design.Action, first design.Action) (all []scenario) {
	others := some(actions, func(a design.Action) bool {
		return a.Name != first.Name && a.Kind != design.Saga && a.Recovery.Known()
	})
	known := death(first)
	for _, one := range alike(others, func(a design.Action) []document.Text {
		if way := death(a); way.gets.String() != known.gets.String() {
			return []document.Text{way.gets}
		}
		return nil
	}) {
		all = append(all, death(one.actions[0]))
	}
	return all
}

// sagaScenarios are a step that fails for a while, and one that fails permanently.
func sagaScenarios(a design.Action) []scenario {
	first, second, last := a.Steps[0], a.Steps[1], a.Steps[len(a.Steps)-1]
	found := []scenario{{
		document.Textf("Failure of `%s`", second.Name), document.Textf("`%s`, the second step of `%s`, fails; the saga is started again", second.Name, a.Name),
		document.Textf("it resumes at `%s`, and ends COMPLETED", second.Name), document.Textf("`%s` is done once", first.Name), placed(a),
	}}
	var undone []document.Text
	for i := len(a.Steps) - 2; i >= 0; i-- {
		if a.Steps[i].Pivot {
			return append(found, scenario{
				document.Textf("Refusal of `%s`", last.Name), document.Textf("`%s` fails permanently", last.Name), document.Textf("it is parked for an operator, as STUCK"),
				document.Textf("nothing is compensated after `%s`", a.Steps[i].Name), placed(a),
			})
		}
		if a.Steps[i].Undo != "" {
			undone = append(undone, mono(a.Steps[i].Name))
		}
	}
	if len(undone) == 0 {
		return found
	}
	return append(found, scenario{
		document.Textf("Refusal of `%s`", last.Name), document.Textf("`%s` fails permanently", last.Name), document.Textf("it ends ROLLED_BACK"),
		document.Textf("%s %s compensated once, in this order", all(undone), verb(len(undone), "is", "are")), placed(a),
	})
}
