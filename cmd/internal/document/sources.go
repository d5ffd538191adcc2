package document

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// sourced is something said, with where it is from.
type sourced struct {
	about string
	from  []Source
}

// sources are those of blocks, in their order.
func sources(blocks []Block) []sourced {
	var n sourceList
	for _, block := range blocks {
		switch one := block.(type) {
		case Paragraph:
			n.note(one.Text, one.From)
		case List:
			n.add(paragraphs(one.Items)...)
		case Table:
			for _, row := range one.Rows {
				n.note(name(row), row.From)
			}
		case Figure:
			n.add(sources(one.Beside)...)
		}
	}
	return n.list()
}

func paragraphs(items []Paragraph) []sourced {
	var n sourceList
	for _, item := range items {
		n.note(item.Text, item.From)
	}
	return n.list()
}

// sourceList collects what is said, with where it is from.
type sourceList struct {
	all     []sourced
	byAbout map[string]int // the first of each
	// general is the first one that holds everywhere, and generals is all that it is about.
	general  int
	generals []string
	told     map[string]bool
}

var everywhere = []Source{{By: Known}}

func (n *sourceList) add(more ...sourced) {
	if n.byAbout == nil {
		n.byAbout, n.told = make(map[string]int), make(map[string]bool)
	}
	for _, one := range more {
		if _, known := n.byAbout[one.about]; !known {
			n.byAbout[one.about] = len(n.all)
		}
		if n.generals == nil && slices.Equal(one.from, everywhere) {
			n.general, n.generals = len(n.all), strings.Split(one.about, "; ")
			for _, about := range n.generals {
				n.told[about] = true
			}
		}
		n.all = append(n.all, one)
	}
}

// note adds where something is from. What holds everywhere needs no place, and is told in one line.
func (n *sourceList) note(text Text, from []Source) {
	if len(from) == 0 {
		return
	}
	about := opening(text)
	same, known := n.byAbout[about]
	from = slices.DeleteFunc(slices.Clone(from), func(one Source) bool { return one.By == Known })
	switch general := n.generals != nil && same == n.general; {
	case len(from) > 0 && known && !general:
		n.all[same].from = append(n.all[same].from, from...)
	case len(from) > 0:
		delete(n.byAbout, about)
		n.add(sourced{about, from})
	case known, n.told[about]:
	case n.generals == nil:
		n.add(sourced{about, slices.Clone(everywhere)})
	default:
		n.generals, n.told[about] = append(n.generals, about), true
	}
}

func (n *sourceList) list() []sourced {
	if n.generals != nil {
		n.all[n.general].about = strings.Join(n.generals, "; ")
	}
	return n.all
}

// name is the first cell that is more than a number.
func name(row Row) Text {
	for _, cell := range row.Cells {
		if strings.ContainsFunc(cell.String(), unicode.IsLetter) {
			return cell
		}
	}
	return row.Cells[0]
}

// ending is where a part of a sentence ends: not within "Checkout.com".
var ending = regexp.MustCompile(`[.:;](?:\s|$)`)

// opening is enough of a text to know it by.
func opening(text Text) string {
	first, _, _ := strings.Cut(strings.TrimSpace(text.String()), "\n")
	if end := ending.FindStringIndex(first); end != nil {
		first = first[:end[0]]
	}
	first = apostrophes.ReplaceAllString(first, "$1’$2")
	if letters := []rune(first); len(letters) > 60 {
		first = string(letters[:60])
		if space := strings.LastIndexByte(first, ' '); space > 0 {
			first = first[:space]
		}
		first += " …"
	}
	return first
}

// places are sources in few words: "shop/protect.go:18, 40; oncebox.yaml:12".
func places(from []Source) string {
	var names []string
	lines := map[string][]int{}
	for _, one := range from {
		name := one.File
		if name == "" {
			name = one.String()
		}
		if _, known := lines[name]; !known {
			names, lines[name] = append(names, name), nil
		}
		if one.Line > 0 {
			lines[name] = append(lines[name], one.Line)
		}
	}
	for i, name := range names {
		slices.Sort(lines[name])
		if at := slices.Compact(lines[name]); len(at) > 0 {
			names[i] += ":" + strings.ReplaceAll(strings.Trim(fmt.Sprint(at), "[]"), " ", ", ")
		}
	}
	return strings.Join(names, "; ")
}

// htmlSources says where a section is from, for those who ask.
func (b *book) htmlSources(w *strings.Builder, all []sourced) {
	if len(all) == 0 {
		return
	}
	w.WriteString("<details>\n<summary>Sources</summary>\n<dl>\n")
	for _, one := range all {
		fmt.Fprintf(w, "<div><dt>%s</dt><dd>%s</dd></div>\n", escape(one.about), escape(places(one.from)))
	}
	w.WriteString("</dl>\n</details>\n")
}
