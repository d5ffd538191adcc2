package chapters

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/saga"
)

func sagasSection(plan design.Plan) (document.Section, bool) {
	sagas := those(plan, of(design.Saga))
	if len(sagas) == 0 {
		return document.Section{}, false
	}
	section := document.Section{
		ID: "sagas", Title: "Sagas", Page: paymentsPage,
		Summary: "Operations with several steps, and how they are compensated when a step fails",
		Blocks: []document.Block{document.Paragraph{Text: plan.Textf(
			"A saga runs steps that cannot share a transaction. Its progress is stored in a row, so after a crash another process resumes where the last one stopped.")}},
	}
	for _, one := range sagas {
		section.Blocks = append(section.Blocks, document.Heading{ID: "saga-" + anchor(one.Name), Title: mono(one.Name)})
		section.Blocks = append(section.Blocks, sagaOf(plan, one)...)
	}
	return section, true
}

func sagaOf(plan design.Plan, a design.Action) []document.Block {
	var blocks []document.Block
	if key := keyOf(a); a.Key.Known() {
		blocks = append(blocks, document.Paragraph{From: a.Key.From, Text: document.Textf(
			"Its key is %s. A second start with that key joins the existing saga, and gets its result.", key)})
	}
	if len(a.Steps) == 0 {
		return append(blocks, document.Paragraph{From: placed(a), Text: document.Textf("Its steps are not known: no runner has stored them yet.")})
	}
	steps := document.List{}
	alike := !slices.ContainsFunc(a.Steps, func(one design.Step) bool { return one.Attempts != a.Steps[0].Attempts })
	for i, one := range a.Steps {
		tried := document.Text{}
		if !alike {
			tried = document.Textf(", tried up to %s", times(one.Attempts))
		}
		steps.Items = append(steps.Items, document.Paragraph{From: placed(a), Text: document.Textf("`%s` is %s%s; %s.", one.Name, where(one), tried, back(a.Steps, i))})
	}
	if alike {
		steps.Items = append(steps.Items, document.Paragraph{From: placed(a), Text: document.Textf("Each is tried up to %s.", times(a.Steps[0].Attempts))})
	}
	if a.RolledBack != "" {
		steps.Items = append(steps.Items, document.Paragraph{From: placed(a), Text: document.Textf(
			"After the last compensation comes `RolledBack`, %s.", where(design.Step{Kind: a.RolledBack}))})
	}
	drawing, err := drawSaga(a)
	if err != nil {
		return append(blocks, steps)
	}
	if a.Guard.Is = design.Steps; !worthDrawing(plan, a) {
		return append(append(blocks, explained(plan, a)...), steps)
	}
	return append(blocks, document.Figure{Drawing: drawing, Beside: append(explained(plan, a), steps)})
}

func times(number int) string { return fmt.Sprintf("%d %s", number, verb(number, "time", "times")) }

// drawSaga draws the states of a saga. It returns an error for invalid steps, whose faults the list of steps shows.
func drawSaga(a design.Action) (document.Drawing, error) {
	if a.RolledBack != "" {
		a.Steps = slices.Concat([]design.Step{{Kind: "local", Undo: a.RolledBack, Given: true}}, a.Steps)
	}
	rules, err := json.Marshal(a.Steps)
	if err != nil {
		return nil, err
	}
	return saga.Draw(a.Name, rules)
}

// where says what a step reaches.
func where(step design.Step) document.Text {
	switch step.Kind {
	case "local":
		return plain("a write in the saga’s own database")
	case "leased":
		if step.By == "" {
			return plain("an external call with its own key")
		}
		return document.Textf("an external call with its own key, by `%s`", step.By)
	case "commanded":
		if step.Event {
			return plain("a wait for an event, with a timeout")
		}
		return plain("a command to another service, which answers")
	}
	return plain(step.Kind)
}

// back says how a step is undone.
func back(steps []design.Step, i int) document.Text {
	step := steps[i]
	switch {
	case step.Pivot:
		return plain("from here on nothing is compensated")
	case i == len(steps)-1:
		return plain("no later step can fail")
	case slices.ContainsFunc(steps[:i], func(s design.Step) bool { return s.Pivot }):
		return plain("it is never compensated")
	case step.Harmless, step.Event && step.Undo == "":
		return plain("it needs no compensation")
	case step.Undo == "commanded":
		return plain("another command compensates it")
	case step.Undo == "leased":
		return plain("another call compensates it")
	case step.Undo != "":
		return plain("another write compensates it")
	}
	return plain("it has no compensation").Toned(document.Bad)
}

// explained says how to read the drawing of a saga.
func explained(plan design.Plan, a design.Action) []document.Block {
	var said []document.Block
	has := func(holds func(design.Step) bool) bool { return slices.ContainsFunc(a.Steps, holds) }
	if has(func(s design.Step) bool { return s.Undo != "" }) {
		said = append(said, document.Paragraph{Text: document.Textf(
			"**If a step fails,** the completed steps are compensated in reverse order.")})
	}
	if has(func(s design.Step) bool { return s.Kind != "local" }) {
		said = append(said, document.Paragraph{Text: document.Textf(
			"**A lost answer does not count as a failure.** The step’s outcome is established before anything is compensated.")})
	}
	return append(said, document.Paragraph{Text: document.Textf(
		"**A saga that can neither continue nor be compensated is parked** until an operator decides%s.", howTo(plan, parkedSagas))})
}

// anchor is a name as links have it.
func anchor(name string) string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if r = unicode.ToLower(r); r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, name), "-")
}
