package chapters

import (
	"slices"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// scenario is a test: its input, expected result and invariant.
type scenario struct {
	name, comes, gets, always document.Text
	from                      []document.Source
}

// testsSection has the situations in which something could be done twice, in the words of this system.
func testsSection(plan design.Plan) (document.Section, bool) {
	actions, intro := protected(plan)
	if len(actions) == 0 {
		return document.Section{}, false
	}
	first := foremost(actions)
	found := append(scenariosOf(plan, first), repeats(actions, first)...)
	found = append(found, deaths(actions, first)...)
	if sagas := some(actions, func(a design.Action) bool { return len(a.Steps) > 1 }); len(sagas) > 0 {
		found = append(found, sagaScenarios(sagas[0])...)
	}
	table := document.Table{Columns: []string{"Test", "Input", "Expected result", "Invariant"}}
	for _, one := range found {
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{one.name, one.comes, one.gets, one.always}, From: one.from,
		})
	}
	if first.Observes.Is {
		intro = append(intro, document.Paragraph{
			Text: document.Textf("Duplicates are not blocked yet in `%s`. These results apply once they are.", first.Name), From: first.Observes.From,
		})
	}
	text := document.Textf("These tests run against a real PostgreSQL: a fake cannot reproduce races. `oncebox design --code DIR` writes such tests for each action.")
	if elsewhere(plan) {
		text = document.Textf("Run these tests against the real database: a fake cannot reproduce races.")
	}
	return document.Section{
		ID: "tests", Title: "Tests", Page: testsPage, Blocks: append(intro, document.Paragraph{Text: text}, table),
		Summary: "Test scenarios, their expected results, and the invariants that they check",
	}, true
}

// foremost picks the action for most scenarios. Among the costliest it prefers a request, then a message, then a
// webhook. Sagas have their own scenarios.
func foremost(actions []design.Action) design.Action {
	singles := some(actions, func(a design.Action) bool { return a.Kind != design.Saga })
	if len(singles) == 0 {
		return actions[0]
	}
	costliest := some(singles, func(a design.Action) bool { return a.Damage.Is.Kind == singles[0].Damage.Is.Kind })
	for _, kind := range []design.Kind{design.Request, design.Message, design.Webhook} {
		if found := some(costliest, of(kind)); len(found) > 0 {
			return found[0]
		}
	}
	return costliest[0]
}

// effect describes the effect that must happen only once.
func effect(a design.Action) document.Text {
	tables := tablesOf(a, func(design.Write) bool { return true })
	row := verb(len(tables), "one row", "one row each")
	switch {
	case len(tables) > 0 && len(a.Calls) > 0:
		return document.Textf("one effect at the provider, and %s in %s", row, all(tables))
	case len(tables) > 0:
		return document.Textf("%s in %s", row, all(tables))
	case len(a.Calls) > 0:
		return document.Textf("one effect at the provider")
	}
	return document.Textf("one effect")
}

// tablesOf are those into which an action writes such rows, each once.
func tablesOf(a design.Action, such func(design.Write) bool) (tables []document.Text) {
	for _, one := range a.Writes {
		name := mono(one.Is.Table)
		if such(one.Is) && !slices.ContainsFunc(tables, func(t document.Text) bool { return slices.Equal(t, name) }) {
			tables = append(tables, name)
		}
	}
	return tables
}
