package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// cleanup describes how expired rows are deleted.
func cleanup(plan design.Plan) document.Paragraph {
	said := document.Paragraph{From: plan.Sweeps.From}
	switch {
	case elsewhere(plan):
		said.Text = document.Textf("**Clean-up.** Every hour, delete the rows that are past `expires_at` and not PROCESSING, a thousand at a time. PROCESSING rows must stay until they are recovered.")
		return said
	case plan.Sweeps.Is == "sweeper":
		said.Text = document.Textf("**Clean-up.** A `Sweeper` in the program removes expired rows, in batches.")
	case plan.Sweeps.Known():
		said.Text = document.Textf("**Clean-up.** `oncebox sweep` removes expired rows, in batches.")
	case len(those(plan, bare)) == len(plan.Actions):
		said.Text = document.Textf("**Clean-up** is required, too, or the tables grow forever. Run a `consumer.Sweeper` in the program, or `oncebox sweep` every hour.")
		return said
	default:
		said.Text = document.Textf("**Clean-up is not set up,** as far as the program and the database show. Without it the tables grow forever: run a `consumer.Sweeper`, or `oncebox sweep` every hour.")
		return said
	}
	if len(those(plan, of(design.Message))) > 0 {
		said.Text = append(said.Text, document.Textf(" While a consumer is down, the keys that its backlog still needs are kept.")...)
	}
	return said
}
