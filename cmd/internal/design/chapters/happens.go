package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// The anchors of the runbook's entries.
const (
	stuck       = "stuck"
	unknownEnd  = "unknown-end"
	divergence  = "divergence"
	splitBrain  = "split-brain"
	flooding    = "flooding"
	deadLetters = "dead-letters"
	relayBehind = "relay-behind"
	parkedSagas = "parked"
	partitions  = "partitions"
)

// happens reports whether a runbook entry applies to this system.
func happens(plan design.Plan, what string) bool {
	actions, _ := protected(plan)
	has := func(holds func(design.Action) bool) bool { return len(some(actions, holds)) > 0 }
	switch what {
	case stuck, partitions:
		return len(actions) > 0
	case unknownEnd, splitBrain:
		return has(owned)
	case divergence:
		return has(func(a design.Action) bool { return owned(a) && len(a.Calls) > 0 })
	case flooding:
		return has(func(a design.Action) bool { return a.Kind == design.Request && a.Scope.Is != design.Everyone })
	case deadLetters:
		return !elsewhere(plan) && has(of(design.Message))
	case relayBehind:
		return !elsewhere(plan) && (len(plan.Relays) > 0 || has(of(design.Webhook)))
	case parkedSagas:
		return has(of(design.Saga))
	}
	return false
}

// owned reports whether an action has a record with a lease, or is planned to get one.
func owned(a design.Action) bool {
	return a.Guard.Is == design.Lease || leased(a) || bare(a) && (a.Kind == design.Request || len(a.Calls) > 0)
}

// howTo returns a "what to do" link to a runbook entry, or nil if the entry does not apply.
func howTo(plan design.Plan, what string) document.Text {
	if !happens(plan, what) {
		return nil
	}
	return document.Textf(": %s", leads(plan, what, "what to do"))
}

// leads links words to a runbook entry, if it applies.
func leads(plan design.Plan, what, words string) document.Text {
	if !happens(plan, what) {
		return plain(words)
	}
	return document.Text{{Text: words, To: "#" + what}}
}

// link links words to a section, if the document has it.
func link(plan design.Plan, section func(design.Plan) (document.Section, bool), words string) document.Text {
	if one, is := section(plan); is {
		return document.Text{{Text: words, To: "#" + one.ID}}
	}
	return plain(words)
}
