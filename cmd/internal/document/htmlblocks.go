package document

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

func (b *book) htmlSection(w *strings.Builder, section Section) {
	b.within = section.Title
	fmt.Fprintf(w, "<section id=\"%s\">\n<h2>%s%s</h2>\n", section.ID, numbered(b.at[section.ID].number), escape(section.Title))
	b.htmlBlocks(w, section.Blocks)
	b.htmlSources(w, sources(section.Blocks))
	w.WriteString("</section>\n\n")
}

func numbered(number string) string {
	if number == "" {
		return ""
	}
	return "<span>" + number + "</span> "
}

func (b *book) htmlBlocks(w *strings.Builder, blocks []Block) {
	for _, block := range blocks {
		switch one := block.(type) {
		case Paragraph:
			fmt.Fprintf(w, "<p>%s</p>\n", b.html(one.Text))
		case List:
			w.WriteString("<ul>\n")
			for _, item := range one.Items {
				fmt.Fprintf(w, "<li>%s</li>\n", b.html(item.Text))
			}
			w.WriteString("</ul>\n")
		case Table:
			b.htmlTable(w, one)
		case Code:
			fmt.Fprintf(w, "<pre><code>%s</code></pre>\n", htmlCode(one))
		case Heading:
			fmt.Fprintf(w, "<h3 id=\"%s\">%s%s</h3>\n", one.ID, numbered(b.at[one.ID].number), b.html(one.Title))
		case Figure:
			b.htmlFigure(w, one)
		}
	}
}

// htmlTable writes a table that a narrow screen can show as lists: each cell knows its column.
func (b *book) htmlTable(w *strings.Builder, table Table) {
	w.WriteString("<table>\n<thead><tr>")
	for _, column := range table.Columns {
		fmt.Fprintf(w, "<th%s scope=\"col\">%s</th>", unbroken(column), escape(column))
	}
	w.WriteString("</tr></thead>\n<tbody>\n")
	for _, row := range table.Rows {
		w.WriteString(b.htmlRow(table.Columns, row.Cells) + "\n")
	}
	w.WriteString("</tbody>\n</table>\n")
}

func (b *book) htmlRow(columns []string, row []Text) string {
	var w strings.Builder
	w.WriteString("<tr>")
	for i, cell := range row {
		if i > 0 {
			fmt.Fprintf(&w, "<td%s data-l=\"%s\">%s</td>", unbroken(cell.String()), escape(columns[i]), b.html(cell))
			continue
		}
		// Names are in the foreground, what is said of them is below.
		w.WriteString("<th scope=\"row\">")
		for j, line := range cell.lines() {
			if j == 0 || len(line) > 0 && line[0].Style == Mono {
				w.WriteString(b.html(line))
			} else {
				fmt.Fprintf(&w, "<p>%s</p>", b.html(line))
			}
		}
		w.WriteString("</th>")
	}
	w.WriteString("</tr>")
	return w.String()
}

// unbroken keeps a cell on one line if it is short.
func unbroken(text string) string {
	if utf8.RuneCountInString(text) <= 16 && !strings.Contains(text, "\n") {
		return ` class="short"`
	}
	return ""
}

// htmlFigure writes a drawing with its source, and what is beside it.
func (b *book) htmlFigure(w *strings.Builder, figure Figure) {
	beside := len(figure.Beside) > 0
	if beside {
		w.WriteString("<div class=\"beside\">\n")
	}
	fmt.Fprintf(w, "<figure>\n%s%s\n</figure>\n", comment("mermaid", figure.Drawing.Mermaid()), figure.Drawing.SVG())
	if beside {
		w.WriteString("<div>\n")
		b.htmlBlocks(w, figure.Beside)
		w.WriteString("</div>\n</div>\n")
	}
}
