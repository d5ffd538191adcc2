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
	var all []sourced
	for _, block := range blocks {
		switch one := block.(type) {
		case Paragraph:
			all = note(all, one.Text, one.From)
		case List:
			all = append(all, paragraphs(one.Items)...)
		case Table:
			for _, row := range one.Rows {
				all = note(all, name(row), row.From)
			}
		case Figure:
			all = append(all, sources(one.Beside)...)
		}
	}
	return all
}

func paragraphs(items []Paragraph) []sourced {
	var all []sourced
	for _, item := range items {
		all = note(all, item.Text, item.From)
	}
	return all
}

// note adds where something is from. What holds everywhere needs no place, and is told in one line.
func note(all []sourced, text Text, from []Source) []sourced {
	if len(from) == 0 {
		return all
	}
	about := opening(text)
	same := slices.IndexFunc(all, func(one sourced) bool { return one.about == about })
	from = slices.DeleteFunc(slices.Clone(from), func(one Source) bool { return one.By == Known })
	if len(from) == 0 {
		if same >= 0 {
			return all
		}
		from = []Source{{By: Known}}
		same = slices.IndexFunc(all, func(one sourced) bool { return slices.Equal(one.from, from) })
		if same >= 0 {
			if !slices.Contains(strings.Split(all[same].about, "; "), about) {
				all[same].about += "; " + about
			}
			return all
		}
	}
	if same >= 0 {
		all[same].from = append(all[same].from, from...)
		return all
	}
	return append(all, sourced{about, from})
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
		if one.Line > 0 && !slices.Contains(lines[name], one.Line) {
			lines[name] = append(lines[name], one.Line)
		}
	}
	for i, name := range names {
		slices.Sort(lines[name])
		if at := lines[name]; len(at) > 0 {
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
