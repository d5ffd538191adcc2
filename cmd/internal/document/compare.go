package document

import (
	"bytes"
	"slices"
	"strings"
)

// Change is a difference between a written document and the current one. One side is empty for an addition or a
// removal.
type Change struct {
	Was, Now string
	// From holds the sources of the current text, if they are known.
	From []Source
}

// Compare returns the sentences that differ between a written document and the new one. It ignores dates, source
// positions and styling.
func Compare(was []File, now Document) ([]Change, error) {
	_, written, err := Memory(was)
	if err != nil {
		return nil, err
	}
	now.Date = written
	format, pages := Markdown, []page{{sections: now.Sections}}
	if slices.ContainsFunc(was, func(file File) bool { return bytes.HasPrefix(file.Content, []byte("<!DOCTYPE html>")) }) {
		format = HTML
	}
	if len(was) > 1 {
		pages = paginate(now.Sections)
	}
	b := bind(now, format, pages)
	files, err := b.write()
	if err != nil {
		return nil, err
	}
	return differ(whole(was, format), whole(files, format), b.origins()), nil
}

func whole(files []File, format Format) []spoken {
	var all []spoken
	for _, file := range files {
		if strings.HasSuffix(file.Name, ".css") {
			continue
		}
		all = append(all, listen(file, format)...)
	}
	return all
}

// differ pairs rows by what they are about, and others by the unchanged line before them.
func differ(was, now []spoken, origins map[string][]Source) []Change {
	gone, fresh := missing(was, now), missing(now, was)
	var changes []Change
	told := make(map[[2]string]bool)
	add := func(one Change) {
		if key := [2]string{one.Was, one.Now}; !told[key] {
			changes, told[key] = append(changes, one), true
		}
	}
	left := indexOf(gone)
	for _, one := range fresh {
		from := origins[one.String()]
		if at, found := left.take(one); found {
			add(Change{gone[at].without(one.spoken).String(), one.without(gone[at].spoken).String(), from})
		} else {
			add(Change{Now: one.String(), From: from})
		}
	}
	for at, old := range gone {
		if !left.taken[at] {
			add(Change{Was: old.String()})
		}
	}
	return changes
}

// unpaired indexes what a document no longer says.
type unpaired struct {
	at    map[pairing][]int
	taken []bool
}

// pairing is what something is about, and the line before it unless anywhere is set.
type pairing struct {
	about, line string
	anywhere    bool
}

func (a after) pairings() []pairing {
	if a.about == "" {
		return []pairing{{line: a.line}}
	}
	return []pairing{{about: a.about, line: a.line}, {about: a.about, anywhere: true}}
}

func indexOf(gone []after) unpaired {
	index := unpaired{make(map[pairing][]int), make([]bool, len(gone))}
	for at, old := range gone {
		for _, key := range old.pairings() {
			index.at[key] = append(index.at[key], at)
		}
	}
	return index
}

// take returns the position of the first that is left and pairs with fresh.
func (u unpaired) take(fresh after) (at int, found bool) {
	for _, key := range fresh.pairings() {
		for len(u.at[key]) > 0 {
			if at, u.at[key] = u.at[key][0], u.at[key][1:]; !u.taken[at] {
				u.taken[at] = true
				return at, true
			}
		}
	}
	return 0, false
}

// after is what only one of two documents says, with the line before it that both have.
type after struct {
	spoken
	line string
}

func missing(these, those []spoken) []after {
	known := map[string]bool{}
	for _, one := range those {
		known[one.String()] = true
	}
	var only []after
	last := ""
	for _, one := range these {
		if text := one.String(); known[text] {
			last = text
		} else {
			only = append(only, after{one, last})
		}
	}
	return only
}

// without leaves out the sentences that both have.
func (s spoken) without(other spoken) spoken {
	var only []string
	for _, one := range s.sentences {
		if !slices.Contains(other.sentences, one) {
			only = append(only, one)
		}
	}
	if only == nil {
		return spoken{}
	}
	return spoken{s.about, only}
}

// origins are where lines are from, by what they say.
func (b *book) origins() map[string][]Source {
	all := map[string][]Source{}
	note := func(line string, from []Source) { all[hear(line, b.format).String()] = from }
	texts := func(items ...Paragraph) {
		for _, item := range items {
			if b.format == HTML {
				note(b.html(item.Text), item.From)
			} else {
				note(b.markdown(item.Text), item.From)
			}
		}
	}
	var walk func(blocks []Block)
	walk = func(blocks []Block) {
		for _, block := range blocks {
			switch one := block.(type) {
			case Paragraph:
				texts(one)
			case List:
				texts(one.Items...)
			case Table:
				for _, row := range one.Rows {
					if b.format == HTML {
						note(b.htmlRow(one.Columns, row.Cells), row.From)
					} else {
						note(b.markdownRow(row.Cells), row.From)
					}
				}
			case Figure:
				walk(one.Beside)
			}
		}
	}
	for _, points := range b.Points {
		texts(points.Items...)
	}
	for _, section := range b.Sections {
		walk(section.Blocks)
	}
	return all
}
