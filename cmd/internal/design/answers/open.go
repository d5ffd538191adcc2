package answers

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// The lists of open questions at the end of a file. People are not asked again what is in the first.
const (
	skipped = "# Not answered. What stands here is assumed instead."
	unasked = "# Not asked yet. Until then this is assumed."
	item    = "#   "
)

// enough is how many questions are asked at a time: a dozen, with that for the document's format.
const enough = 11

// Unasked returns the next questions to ask: the first ones that the file does not list as already asked.
func Unasked(content []byte, questions []design.Question) (ask []design.Question) {
	text, err := decode(File, content)
	if err != nil {
		return nil
	}
	asked := (&page{lines: strings.Split(string(text), "\n")}).takeOpen()
	ask = slices.DeleteFunc(slices.Clone(questions), func(one design.Question) bool { return asked[one.ID] })
	return ask[:min(len(ask), enough)]
}

// takeOpen takes the lists out, and says which questions were asked.
func (p *page) takeOpen() (asked map[string]bool) {
	asked = make(map[string]bool)
	var kept []string
	list := ""
	for _, line := range p.lines {
		switch {
		case line == skipped || line == unasked:
			list = line
		case list != "" && strings.HasPrefix(line, item):
			id, _, _ := strings.Cut(strings.TrimPrefix(line, item), ": ")
			asked[id] = asked[id] || list == skipped
		default:
			list, kept = "", append(kept, line)
		}
	}
	for len(kept) > 0 && kept[len(kept)-1] == "" {
		kept = kept[:len(kept)-1]
	}
	p.lines = kept
	return asked
}

// listOpen writes the lists at the end.
func (p *page) listOpen(open []design.Question, asked map[string]bool) {
	for _, list := range []string{skipped, unasked} {
		var lines []string
		for _, one := range open {
			if asked[one.ID] != (list == skipped) {
				continue
			}
			assumed := one.Assumed
			if assumed == "" {
				assumed = "open" + instance(one)
			}
			lines = append(lines, item+one.ID+": "+strings.Join(strings.Fields(assumed), " "))
		}
		if len(lines) > 0 {
			p.lines = append(p.lines, slices.Insert(lines, 0, "", list)...)
		}
	}
}
