package files

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// File is a generated file.
type File struct {
	Name string
	// Language is that of Markdown's fences, as in "go" or "sql".
	Language string
	// Summary says in a sentence what is in it.
	Summary string
	Content string
	// Shown holds the verbatim parts that a document shows: excerpts if Long is set, and otherwise everything but a Go
	// file's package clause and imports.
	Shown []string
	Long  bool
	// Theirs marks a file that users edit. It is never overwritten.
	Theirs bool
}

// Make generates the files of a plan, deterministically and without writing to disk. Go files join the package in
// folder and avoid its names. If there is none, the package is named after the folder, or after the system if folder is
// empty.
func Make(plan design.Plan, folder string) (made []File, err error) {
	plan.Actions = asSaid(plan.Actions)
	switch {
	case plan.Store.Known():
		if made = []File{alerts(plan, true)}; !plan.Expires() {
			made = append(made, sweep(plan))
		}
		for i, one := range made {
			made[i].Shown = []string{one.Content}
		}
		return made, nil
	case runsOncebox(plan):
		if made, err = goFiles(plan, folder); err != nil {
			return nil, err
		}
		tables, err := schema(plan)
		if err != nil {
			return nil, err
		}
		made = append(made, tables)
	default:
		made = append(made, pseudocode(plan), referenceSchema(plan))
	}
	if indexes, missing := unique(plan); missing {
		made = append(made, indexes)
	}
	made = append(made, alerts(plan, runsOncebox(plan)))
	if !runsOncebox(plan) {
		made = append(made, referenceSweep(plan))
	} else {
		made = append(made, sweep(plan))
	}
	for i, one := range made {
		if len(one.Shown) == 0 {
			made[i].Shown = []string{one.Content}
		}
	}
	return made, nil
}

// goFiles are those for oncebox.
func goFiles(plan design.Plan, folder string) ([]File, error) {
	b := build(plan)
	made := []File{
		{Name: "protect.go", Summary: "The protection of each action, with its settings and their reasons."},
		{Name: "fingerprints.go", Summary: "The fields that tell two intents apart."},
		{Name: "handlers_test.go", Theirs: true, Summary: "Placeholder handlers for the tests. Replace them with your own."},
		{Name: "duplicates_test.go", Summary: "Tests that send duplicates and check the effects."},
	}
	names := make([]string, len(made))
	bodies := make(map[string]string)
	for i, one := range made {
		names[i] = one.Name
		switch {
		case one.Name == "duplicates_test.go":
			bodies[one.Name] = b.played()
			continue
		case one.Name == "fingerprints.go" && !b.Compares():
			continue
		}
		var body strings.Builder
		if err := templates.ExecuteTemplate(&body, one.Name+".tmpl", b); err != nil {
			return nil, err
		}
		bodies[one.Name] = body.String()
	}
	near, err := lookAround(folder, names)
	if err != nil {
		return nil, err
	}
	if near.name == "" && folder != "" {
		whole, err := filepath.Abs(folder)
		if err != nil {
			return nil, err
		}
		near.name = packageName(filepath.Base(whole))
	}
	near.name = cmp.Or(near.name, packageName(plan.System.Is))
	if err := near.finish(bodies); err != nil {
		return nil, err
	}
	if !b.Compares() {
		made = slices.Delete(made, 1, 2)
	}
	for i := range made {
		made[i].Language, made[i].Content = "go", bodies[made[i].Name]
		made[i].show(b.shown(made[i].Name)...)
	}
	return made, nil
}
