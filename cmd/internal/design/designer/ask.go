package designer

import (
	"cmp"
	"context"
	"os"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// list prints questions for a program, which writes the answers into the file.
func (d *designer) list(questions []design.Question) error {
	type question struct {
		design.Question
		// Written is the answer's syntax in the file.
		Written string `json:"written"`
	}
	all := []question{}
	for _, one := range questions {
		all = append(all, question{one, answers.Written(one)})
	}
	return cli.Page{Out: d.Out, JSON: true}.Print(all)
}

const (
	askActions = "actions" // its answer brings more questions
	askFormat  = "format"  // it is not kept with the others: the document's own format is its answer
)

// talk asks the open questions and saves the answers.
func (d *designer) talk(ctx context.Context, plan design.Plan) (design.Plan, error) {
	person := answers.Lines(ctx, d.command.InOrStdin())
	for {
		questions := answers.Unasked(d.said, plan.Questions)
		first := len(questions) > 0 && questions[0].ID == askActions
		if first {
			questions = questions[:1]
		} else if len(d.output.was) == 0 && d.format == "" {
			questions = append(questions, design.Question{
				ID: askFormat, Text: "How shall it be written?", Choices: []string{string(document.HTML), string(document.Markdown)}, Assumed: string(d.output.format),
			})
		}
		if len(questions) == 0 {
			return plan, nil
		}
		answered, err := answers.Ask(ctx, questions, person, d.Out)
		if err != nil {
			return plan, err
		}
		if plan, err = d.keep(answered); err != nil || !first || answered[askActions] == "" {
			return plan, err
		}
	}
}

// keep saves answers to the answers file and returns the updated plan.
func (d *designer) keep(answered map[string]string) (plan design.Plan, err error) {
	d.output.format = cmp.Or(document.Format(answered[askFormat]), d.output.format)
	delete(answered, askFormat)
	// The remaining questions are known only after the answers are applied.
	said, err := answers.Set(d.said, answered, nil)
	if err != nil {
		return plan, err
	}
	if plan, err = d.plan(said); err != nil {
		return plan, err
	}
	if said, err = answers.Set(d.said, answered, plan.Questions); err != nil {
		return plan, err
	}
	if err := os.WriteFile(d.answersFile(), said, 0o644); err != nil { //nolint:gosec // it is to be read by all
		return plan, err
	}
	d.Note("wrote %s", d.answersFile())
	d.said = said
	return d.plan(said) // again, since the plan cites the file's line numbers
}
