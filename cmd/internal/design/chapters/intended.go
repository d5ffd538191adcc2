package chapters

import (
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// intended proposes a key, recovery path, retention and lease for unprotected actions that do not specify them.
func intended(plan design.Plan) design.Plan {
	plan.Actions = slices.Clone(plan.Actions)
	for i, a := range plan.Actions {
		if a.Guard.Known() && !bare(a) || a.Wiring.Known() {
			continue
		}
		propose(&a.Key, named(a))
		if path := advised(a); path.Path != "" {
			propose(&a.Recovery, path)
		}
		propose(&a.Retention, design.UsualRetention)
		if leased(a) {
			propose(&a.Lease, design.UsualLease)
		}
		plan.Actions[i] = a
	}
	return plan
}

func propose[T any](fact *design.Fact[T], is T) {
	if !fact.Known() {
		*fact = design.Fact[T]{Is: is, Why: fact.Why, From: []document.Source{{By: document.Known}}}
	}
}

// named proposes a key for an action.
func named(a design.Action) design.Key {
	switch a.Kind {
	case design.Request:
		return design.Key{How: "header Idempotency-Key", By: design.Client}
	case design.Webhook:
		return design.Key{How: "the event’s id", By: design.Other}
	case design.Job:
		return design.Key{How: "the day or hour for which it runs", By: design.Derived}
	case design.Message, design.Saga, design.Call:
	}
	return design.Key{How: "the id of its subject, such as an order", By: design.Server}
}

// proposed reports whether a fact has no source but defaults.
func proposed(from []document.Source) bool {
	return !slices.ContainsFunc(from, func(one document.Source) bool { return one.By != document.Known })
}

// advised returns the recovery path that fits an action's effects, or none if they are unknown.
func advised(a design.Action) design.Recovery {
	switch {
	case a.Kind == design.Saga:
		return design.Recovery{Path: design.Resume}
	case len(a.Calls)+len(a.Writes) == 0 && a.Kind != design.Webhook:
		return design.Recovery{}
	case len(a.Calls) == 0 && a.Kind == design.Request:
		return design.Recovery{Path: design.Repeat, Window: day}
	case len(a.Calls) == 0:
		return design.Recovery{Path: design.RollBack}
	}
	repeat := design.Recovery{Path: design.Repeat}
	for _, one := range a.Calls {
		profile, known := design.Profile(one.Is)
		switch length := tries(profile); {
		case !known, length == 0:
			return design.Recovery{Path: design.Decide}
		case repeat.Window == 0 || length < repeat.Window:
			repeat.Window = length
		}
	}
	return repeat
}

// built narrows the plan to its protected actions. If there are none, it keeps all and returns a note that says so.
func built(plan design.Plan) (design.Plan, []document.Block) {
	if elsewhere(plan) {
		return plan, nil
	}
	held := those(plan, func(a design.Action) bool { return !bare(a) && a.Guard.Is != design.Own })
	if len(held) == 0 && len(those(plan, bare)) > 0 {
		return plan, []document.Block{document.Paragraph{Text: document.Textf("**No oncebox consumer was found.** This section applies once oncebox is in use.")}}
	}
	plan.Actions = held
	return plan, nil
}
