package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

const testsPage = "06-tests-and-build-order"

// states are how far a step is, in words.
var states = map[design.State]document.Text{
	design.Done: plain("done").Toned(document.Good), design.Now: document.Textf("**now**"), design.Next: plain("next"),
	design.Unseen: plain("unknown").Toned(document.Soft),
}

// buildOrderSection says in which order to protect what is not protected yet.
func buildOrderSection(plan design.Plan) (document.Section, bool) {
	if len(plan.Build) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"Step", "Task", "State", "Why it is safe", "Rollback"}}
	unseen := false
	for i, one := range plan.Build {
		state, known := states[one.State]
		if !known {
			state = plain(string(one.State))
		}
		unseen = unseen || one.State == design.Unseen
		table.Rows = append(table.Rows, document.Row{
			Cells: []document.Text{document.Textf("%d", i+1), one.Do, state, one.Safe, one.Back}, From: one.From,
		})
	}
	text := document.Textf("Each step can be deployed and rolled back on its own. Old and new processes may run side by side during a deployment.")
	if unseen {
		text = append(text, document.Textf(" A state is unknown if neither the program nor the database shows it.")...)
	}
	return document.Section{
		ID: "build-order", Title: "Build order", Page: testsPage, Blocks: []document.Block{document.Paragraph{Text: text}, table},
		Summary: "Which step comes next, why it is safe, and how to roll it back",
	}, true
}
