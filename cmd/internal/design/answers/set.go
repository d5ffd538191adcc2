package answers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// File is the name of the answer file.
const File = "oncebox.yaml"

// heading begins a new file.
const heading = `# yaml-language-server: $schema=` + Address + `
#
# What happens if something runs twice? Here is what neither the program nor the database can say about that.
# ` + "`oncebox design`" + ` writes the design document from all three, for reviewers, auditors and the next colleague.
# Please review changes like code: ` + "`oncebox design --check`" + ` fails when the three disagree.
`

// Set writes answers, keyed by question ID, into a file's content, and preserves its comments, order and empty lines.
// Empty content starts a new file. open holds the remaining questions, which are listed at the end as comments with
// their assumptions. Those that appear in answered, even with an empty answer, are not asked again.
//
// An error names all answers that can't be understood.
func Set(content []byte, answered map[string]string, open []design.Question) ([]byte, error) {
	if _, err := Read(File, content); err != nil {
		return nil, err
	}
	text, err := decode(File, content)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		text = []byte(heading)
	}
	p := &page{lines: strings.Split(strings.TrimRight(string(text), "\n"), "\n")}
	asked := p.takeOpen()

	var wrong []error
	var all []answer
	for _, id := range slices.Sorted(maps.Keys(answered)) {
		asked[id] = true
		if strings.TrimSpace(answered[id]) == "" {
			continue
		}
		said, err := understood(id, answered[id])
		if err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", id, err))
		}
		all = append(all, said...)
	}
	if len(wrong) > 0 {
		return nil, errors.Join(wrong...)
	}
	for _, one := range all {
		p.part(one, all)
		if err := p.put(one); err != nil {
			return nil, fmt.Errorf("%s: %w", strings.Join(one.path, "."), err)
		}
	}
	p.listOpen(open, asked)

	changed := []byte(strings.Join(p.lines, "\n") + "\n")
	if _, err := Read(File, changed); err != nil {
		return nil, fmt.Errorf("the answers don't fit into what is there, please write them yourself: %w", err)
	}
	if bytes.Contains(utf8Of(content), []byte("\r\n")) {
		changed = bytes.ReplaceAll(changed, []byte("\n"), []byte("\r\n"))
	}
	return changed, nil
}

// Written returns the YAML lines for a question's example answer, or else for its assumption.
func Written(one design.Question) string {
	said := cmp.Or(one.Example, one.Assumed, strings.Join(one.Choices[:min(len(one.Choices), 1)], ""))
	written, err := Set([]byte("#\n"), map[string]string{one.ID: said}, nil)
	if err != nil {
		return "" // it is about something else than the file
	}
	return strings.TrimSpace(strings.TrimPrefix(string(written), "#\n")) + "\n"
}
