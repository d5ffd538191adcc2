package designer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// difference is a disagreement between the document, the program, the database and the answers.
type difference struct {
	// Says is what the document has, True what holds now. One is empty where something is new, or gone.
	Says string `json:"says,omitempty"`
	True string `json:"true,omitempty"`
	// Places are the sources of the current value: files with line numbers, or the database.
	Places []string `json:"places"`
}

// mostDifferences limits the text output, since one code change can affect many sentences.
const mostDifferences = 10

// compare reports conflicts between the sources, and statements in the document that are out of date.
func (d *designer) compare(plan design.Plan) error {
	if len(d.output.was) == 0 {
		return fmt.Errorf("there is no document at %s: write it with `oncebox design`, or name it with --out", d.output.base)
	}
	differences := []difference{}
	for _, one := range plan.Open {
		if one.Differs {
			differences = append(differences, difference{True: one.Text.String(), Places: places(one.From)})
		}
	}
	doc, err := d.document(plan, d.output.written)
	if err != nil {
		return err
	}
	changes, err := document.Compare(d.output.was, doc)
	if err != nil {
		return err
	}
	said := make(map[string]bool)
	for _, one := range differences {
		said[one.True] = true
	}
	for _, one := range changes {
		if !said[one.Now] {
			differences, said[one.Now] = append(differences, difference{one.Was, one.Now, places(one.From)}), true
		}
	}
	if len(differences) == 0 {
		return d.Print(differences, "The document says what is true.")
	}
	// Differences without a place, as in the document's code samples, follow from the others.
	slices.SortStableFunc(differences, func(a, b difference) int { return min(len(b.Places), 1) - min(len(a.Places), 1) })
	told := differences
	if placed := slices.IndexFunc(differences, func(one difference) bool { return len(one.Places) == 0 }); placed > 0 {
		told = differences[:placed]
	}
	told = told[:min(len(told), mostDifferences)]
	var lines []any
	for _, one := range told {
		if len(one.Places) > 0 {
			lines = append(lines, strings.Join(one.Places, ", ")+":")
		}
		if one.Says != "" {
			lines = append(lines, "  no longer true: "+one.Says)
		}
		if one.True != "" {
			lines = append(lines, "  true now:       "+one.True)
		}
	}
	if more := len(differences) - len(told); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more, which --json lists", more))
	}
	if err := d.Print(differences, lines...); err != nil {
		return err
	}
	return cli.Found("%s: fix what is wrong, then regenerate the document with `oncebox design`", cli.Counted(len(differences), "difference"))
}

func places(from []document.Source) []string {
	found, seen := []string{}, make(map[string]bool)
	for _, one := range from {
		if place := one.String(); one.By != document.Known && !seen[place] {
			found, seen[place] = append(found, place), true
		}
	}
	return found
}

// inventory summarises what was found: 3 consumers, 1 webhook door, 1 saga, Stripe.
func inventory(plan design.Plan) string {
	nouns := map[design.Kind]string{
		design.Message: "consumer", design.Request: "HTTP endpoint", design.Webhook: "webhook door", design.Saga: "saga", design.Job: "job", design.Call: "call",
	}
	var parts, companies []string
	for _, kind := range []design.Kind{design.Message, design.Request, design.Webhook, design.Saga, design.Job, design.Call} {
		count := 0
		for _, one := range plan.Actions {
			if one.Kind == kind {
				count++
			}
		}
		if count > 0 {
			parts = append(parts, cli.Counted(count, nouns[kind]))
		}
	}
	for _, one := range plan.Actions {
		for _, call := range one.Calls {
			name := design.Company(call.Is)
			if name == design.AnotherService {
				name = "calls to another service"
			}
			if !slices.Contains(companies, name) {
				companies = append(companies, name)
			}
		}
	}
	if parts = append(parts, companies...); len(parts) == 0 {
		return "Found nothing that may come twice."
	}
	return "Found " + strings.Join(parts, ", ") + "."
}
