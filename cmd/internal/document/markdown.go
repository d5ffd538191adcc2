package document

import (
	"fmt"
	"strings"
)

// markdownPage writes the page that it is at.
func (b *book) markdownPage() []byte {
	var w strings.Builder
	b.markdownHeader(&w)
	for _, section := range b.pages[b.here].sections {
		b.within = section.Title
		fmt.Fprintf(&w, "## %s%s%s\n\n", anchor(section.ID), spaced(b.at[section.ID].number), mark(section.Title))
		b.markdownBlocks(&w, section.Blocks)
		b.markdownSources(&w, sources(section.Blocks))
	}
	b.markdownTurn(&w)
	b.within = "the footer"
	fmt.Fprintf(&w, "---\n\n%s. %s\n", b.date(), b.markdown(b.Footer))
	if b.here == 0 {
		w.WriteString("\n" + b.memory())
	}
	return []byte(w.String())
}

// anchor is one that hosts keep: GitLab takes away an id, and GitHub knows both.
func anchor(id string) string { return fmt.Sprintf(`<a id="%s" name="%s"></a>`, id, id) }

func spaced(number string) string {
	if number == "" {
		return ""
	}
	return number + " "
}

func (b *book) markdownHeader(w *strings.Builder) {
	if len(b.pages) > 1 {
		var pages []string
		for i := range b.pages {
			if title := mark(b.title(i)); i == b.here {
				pages = append(pages, "**"+title+"**")
			} else {
				pages = append(pages, fmt.Sprintf("[%s](%s)", title, b.file(i)))
			}
		}
		fmt.Fprintf(w, "%s\n\n", strings.Join(pages, " · "))
	}
	if b.here > 0 {
		fmt.Fprintf(w, "# %s\n\n", mark(b.title(b.here)))
		return
	}
	b.within = "the first screen"
	fmt.Fprintf(w, "# %s\n\n%s\n\n", mark(b.name()), b.markdown(b.Lead))
	var from []sourced
	for _, points := range b.Points {
		if len(points.Items) > 0 {
			fmt.Fprintf(w, "**%s**\n\n", mark(points.Title))
			b.markdownList(w, points.Items)
			from = append(from, paragraphs(points.Items)...)
		}
	}
	b.markdownSources(w, from)
	b.markdownContents(w)
}

// markdownContents lists the sections, in a folder with what is in them.
func (b *book) markdownContents(w *strings.Builder) {
	w.WriteString("## Contents\n\n")
	if len(b.pages) == 1 {
		for _, section := range b.Sections {
			point := "-"
			if number := b.at[section.ID].number; number != "" {
				point = number + "."
			}
			fmt.Fprintf(w, "%s [%s](%s)\n", point, mark(section.Title), b.address(section.ID))
		}
		w.WriteString("\n")
		return
	}
	w.WriteString("| | Section | What is in it | Page |\n|:--|:--|:--|:--|\n")
	for i, page := range b.pages {
		for _, section := range page.sections {
			fmt.Fprintf(w, "| %s | [%s](%s) | %s | [%s](%s) |\n", b.at[section.ID].number, mark(section.Title), b.address(section.ID),
				mark(section.Summary), mark(b.title(i)), b.file(i))
		}
	}
	w.WriteString("\n")
}

func (b *book) markdownTurn(w *strings.Builder) {
	if len(b.pages) == 1 {
		return
	}
	var ways []string
	if b.here > 0 {
		ways = append(ways, fmt.Sprintf("← [%s](%s)", mark(b.title(b.here-1)), b.file(b.here-1)))
	}
	if b.here < len(b.pages)-1 {
		ways = append(ways, fmt.Sprintf("[%s](%s) →", mark(b.title(b.here+1)), b.file(b.here+1)))
	}
	fmt.Fprintf(w, "%s\n\n", strings.Join(ways, " · "))
}

func (b *book) markdownBlocks(w *strings.Builder, blocks []Block) {
	for _, block := range blocks {
		switch one := block.(type) {
		case Paragraph:
			fmt.Fprintf(w, "%s\n\n", b.markdown(one.Text))
		case List:
			b.markdownList(w, one.Items)
		case Table:
			b.markdownTable(w, one)
		case Code:
			w.WriteString(fence(one.Language, one.Text))
		case Heading:
			fmt.Fprintf(w, "### %s%s%s\n\n", anchor(one.ID), spaced(b.at[one.ID].number), b.markdown(one.Title))
		case Figure:
			w.WriteString(fence("mermaid", one.Drawing.Mermaid()))
			b.markdownBlocks(w, one.Beside)
		}
	}
}

func (b *book) markdownList(w *strings.Builder, items []Paragraph) {
	for _, item := range items {
		fmt.Fprintf(w, "- %s\n", b.markdown(item.Text))
	}
	w.WriteString("\n")
}

func (b *book) markdownTable(w *strings.Builder, table Table) {
	for _, column := range table.Columns {
		fmt.Fprintf(w, "| %s ", mark(column))
	}
	fmt.Fprintf(w, "|\n%s|\n", strings.Repeat("|:--", len(table.Columns)))
	for _, row := range table.Rows {
		w.WriteString(b.markdownRow(row.Cells) + "\n")
	}
	w.WriteString("\n")
}

func (b *book) markdownRow(row []Text) string {
	var w strings.Builder
	for _, cell := range row {
		fmt.Fprintf(&w, "| %s ", b.markdown(cell))
	}
	return w.String() + "|"
}

// markdownSources says where a section is from, for those who ask.
func (b *book) markdownSources(w *strings.Builder, all []sourced) {
	if len(all) == 0 {
		return
	}
	w.WriteString("<details><summary>Sources</summary>\n\n")
	for _, one := range all {
		fmt.Fprintf(w, "- %s: %s\n", mark(one.about), mark(places(one.from)))
	}
	w.WriteString("\n</details>\n\n")
}
