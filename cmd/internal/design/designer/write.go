package designer

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// accept prints the unmet requirements and returns an error, unless --allow-unmet is set.
func (d *designer) accept(plan design.Plan) error {
	if len(plan.Unmet) == 0 || d.allowUnmet {
		return nil
	}
	d.Note("\nThe design lacks")
	for _, one := range plan.Unmet {
		d.Note("%s %s", one.Missing, one.Instead)
	}
	return cli.Found("%s missing: say it in %s, or accept that with --allow-unmet", cli.Counted(len(plan.Unmet), "thing"), d.answersFile())
}

// write writes the document and any requested code. An unchanged document keeps its date.
func (d *designer) write(plan design.Plan) error {
	dates := []time.Time{time.Now()}
	if d.output.own {
		dates = append([]time.Time{d.output.written}, dates...)
	}
	var paths []string
	for i, date := range dates {
		doc, err := d.document(plan, date)
		if err != nil {
			return err
		}
		written, err := document.Write(doc, d.output.format, d.output.layout)
		if err != nil {
			return err
		}
		if i < len(dates)-1 && !d.output.same(written) {
			continue
		}
		if paths, err = d.output.put(written, d.force); err != nil {
			return err
		}
		for i, path := range paths {
			d.Note("wrote %s%s", path, afterName(written[i].Summary))
		}
		break
	}
	more, err := d.writeCode(plan)
	if err != nil {
		return err
	}
	return d.summarise(plan, append(paths, more...))
}

// afterName formats a summary to follow a file name.
func afterName(summary string) string {
	if summary == "" {
		return ""
	}
	return ": " + summary
}

// writeCode generates code in the --code folder. It overwrites files that differ only with --force, and never
// overwrites the user's handlers.
func (d *designer) writeCode(plan design.Plan) (paths []string, err error) {
	if d.codeFolder == "" {
		return nil, nil
	}
	made, err := files.Make(plan, d.codeFolder)
	if err != nil {
		return nil, err
	}
	var fresh []files.File
	for _, one := range made {
		path := filepath.Join(d.codeFolder, one.Name)
		is, err := os.ReadFile(path)
		changed := err == nil && string(is) != one.Content
		switch {
		case changed && one.Theirs:
			d.Note("left %s as it is, with your handlers; remove it to regenerate it", path)
			continue
		case changed && !d.force:
			return nil, fmt.Errorf("%s is there and says something else: look at the difference, then overwrite it with --force", path)
		}
		fresh, paths = append(fresh, one), append(paths, path)
	}
	if err := os.MkdirAll(d.codeFolder, 0o755); err != nil { //nolint:gosec // it is to be read by all
		return nil, err
	}
	for i, one := range fresh {
		if err := os.WriteFile(paths[i], []byte(one.Content), 0o644); err != nil { //nolint:gosec // the same
			return nil, err
		}
		d.Note("wrote %s%s", paths[i], afterName(one.Summary))
	}
	return paths, nil
}

// summary is the JSON output of the design command.
type summary struct {
	Decided    []string `json:"decided"`
	Open       []string `json:"open"`
	Unverified []string `json:"unverified"`
	Assumed    []string `json:"assumed"`
	Files      []string `json:"files"`
}

// mostLines limits the text summary.
const mostLines = 20

func (d *designer) summarise(plan design.Plan, paths []string) error {
	all := summary{Decided: []string{}, Open: []string{}, Unverified: []string{}, Assumed: []string{}, Files: paths}
	for _, one := range plan.Decided {
		all.Decided = append(all.Decided, one.Text.String())
	}
	for _, one := range plan.Open {
		all.Open = append(all.Open, one.Text.String())
	}
	for _, one := range plan.Unverified {
		all.Unverified = append(all.Unverified, one.Text.String())
	}
	for _, one := range plan.Assumed {
		all.Assumed = append(all.Assumed, one.Text.String())
	}
	var lines []string
	if len(all.Decided) > 0 {
		lines = slices.Concat([]string{"", "Decided"}, all.Decided)
	}
	if len(all.Open) > 0 {
		lines = append(lines, "", "Open")
		for i, one := range all.Open {
			if len(lines) == mostLines-1 && i < len(all.Open)-1 {
				lines = append(lines, fmt.Sprintf("and %d more", len(all.Open)-i))
				break
			}
			lines = append(lines, one)
		}
	}
	if len(all.Unverified) > 0 {
		lines = slices.Concat(lines, []string{"", "Not verified"}, all.Unverified[:min(len(all.Unverified), mostLines/2)])
	}
	parts := make([]any, len(lines))
	for i, one := range lines {
		parts[i] = strings.ReplaceAll(one, "\n", " ")
	}
	return d.Print(all, parts...)
}
