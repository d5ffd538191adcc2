package document

import (
	_ "embed"
	"fmt"
	"strings"
)

//go:embed styles.css
var styles string

// stylesheet is what the pages of a folder share.
const stylesheet = "assets/styles.css"

// htmlPage writes the page that it is at.
func (b *book) htmlPage() []byte {
	var w strings.Builder
	title, style := b.name(), "<style>\n"+styles+"</style>"
	if b.here > 0 {
		title = b.title(b.here) + " – " + title
	}
	if len(b.pages) > 1 {
		style = `<link rel="stylesheet" href="` + stylesheet + `">`
	}
	fmt.Fprintf(&w, `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>%s</title>
%s
</head>
<body>
`, escape(title), style)
	b.htmlHeader(&w)
	b.htmlContents(&w)
	w.WriteString("<main>\n")
	if b.here == 0 && len(b.pages) > 1 {
		b.htmlIndex(&w)
	}
	for _, section := range b.pages[b.here].sections {
		b.htmlSection(&w, section)
	}
	b.htmlTurn(&w)
	w.WriteString("</main>\n")
	b.within = "the footer"
	fmt.Fprintf(&w, "<footer>\n<p><time datetime=\"%s\">%s</time>. %s</p>\n</footer>\n", b.Date.Format("2006-01-02"), b.date(), b.html(b.Footer))
	if b.here == 0 {
		w.WriteString(b.memory())
	}
	w.WriteString("</body>\n</html>\n")
	return []byte(w.String())
}

// htmlHeader has the first screen; on other pages of a folder, the link back to it.
func (b *book) htmlHeader(w *strings.Builder) {
	if b.here > 0 {
		fmt.Fprintf(w, "<header>\n<p><a href=\"%s\">%s</a></p>\n<h1>%s</h1>\n</header>\n", b.file(0), escape(b.name()), escape(b.title(b.here)))
		return
	}
	b.within = "the first screen"
	fmt.Fprintf(w, "<header>\n<p>%s</p>\n<h1>%s</h1>\n<p class=\"lead\">%s</p>\n", escape(b.Kind), escape(b.Title), b.html(b.Lead))
	var from []sourced
	both, class := columns(b.Points)
	fmt.Fprintf(w, "<div class=\"%s\">\n", class)
	for _, column := range both {
		if len(column) == 0 {
			continue
		}
		w.WriteString("<div>\n")
		for _, points := range column {
			class := "points"
			if points.Soft {
				class += " soft"
			}
			fmt.Fprintf(w, "<div class=\"%s\">\n<h2>%s</h2>\n<ul>\n", class, escape(points.Title))
			for _, item := range points.Items {
				fmt.Fprintf(w, "<li>%s</li>\n", b.html(item.Text))
			}
			w.WriteString("</ul>\n</div>\n")
			from = append(from, paragraphs(points.Items)...)
		}
		w.WriteString("</div>\n")
	}
	w.WriteString("</div>\n")
	b.htmlSources(w, from)
	w.WriteString("</header>\n")
}

// columns puts lists side by side, and says how they share the width. What matters less goes where there is
// more room.
func columns(all []Points) (both [2][]Points, class string) {
	var tall [2]int
	for _, soft := range []bool{false, true} {
		for _, one := range all {
			if one.Soft != soft || len(one.Items) == 0 {
				continue
			}
			at := 0
			if one.Beside && (!soft || tall[1] <= tall[0]) {
				at = 1
			}
			both[at] = append(both[at], one)
			for _, item := range one.Items {
				tall[at] += 1 + len(item.Text.String())/[2]int{60, 40}[at]
			}
		}
	}
	if tall[1] > tall[0] {
		return both, "first even"
	}
	return both, "first"
}

// htmlContents lists the sections; in a folder the pages, with the sections of the one that is open.
func (b *book) htmlContents(w *strings.Builder) {
	w.WriteString("<nav aria-label=\"Contents\">\n")
	if len(b.pages) > 1 {
		w.WriteString("<ul>\n")
		for i := range b.pages {
			if i == b.here {
				fmt.Fprintf(w, "<li aria-current=\"page\"><b>%s</b>\n", escape(b.title(i)))
				b.htmlSections(w, i)
				w.WriteString("</li>\n")
				continue
			}
			fmt.Fprintf(w, "<li><a href=\"%s\">%s</a></li>\n", b.file(i), escape(b.title(i)))
		}
		w.WriteString("</ul>\n")
	} else {
		b.htmlSections(w, 0)
	}
	w.WriteString("</nav>\n\n")
}

func (b *book) htmlSections(w *strings.Builder, page int) {
	w.WriteString("<ol>\n")
	for _, section := range b.pages[page].sections {
		fmt.Fprintf(w, "<li><span>%s</span><a href=\"%s\">%s</a></li>\n", b.at[section.ID].number, b.address(section.ID), escape(section.Title))
	}
	w.WriteString("</ol>\n")
}

// htmlIndex says what is on which page of a folder.
func (b *book) htmlIndex(w *strings.Builder) {
	w.WriteString("<section class=\"index\">\n<h2>Contents</h2>\n")
	for i, page := range b.pages {
		title := "This page"
		if i != b.here {
			title = fmt.Sprintf("<a href=\"%s\">%s</a>", b.file(i), escape(b.title(i)))
		}
		fmt.Fprintf(w, "<div>\n<h3>%s</h3>\n<dl>\n", title)
		for _, section := range page.sections {
			fmt.Fprintf(w, "<dt><span>%s</span><a href=\"%s\">%s</a></dt><dd>%s</dd>\n",
				b.at[section.ID].number, b.address(section.ID), escape(section.Title), escape(section.Summary))
		}
		w.WriteString("</dl>\n</div>\n")
	}
	w.WriteString("</section>\n\n")
}

// htmlTurn leads to the pages before and after.
func (b *book) htmlTurn(w *strings.Builder) {
	if len(b.pages) == 1 {
		return
	}
	w.WriteString("<nav class=\"turn\" aria-label=\"Pages\">\n")
	if b.here > 0 {
		fmt.Fprintf(w, "<a rel=\"prev\" href=\"%s\">←&nbsp;%s</a>\n", b.file(b.here-1), escape(b.title(b.here-1)))
	}
	if b.here < len(b.pages)-1 {
		fmt.Fprintf(w, "<a rel=\"next\" href=\"%s\">%s&nbsp;→</a>\n", b.file(b.here+1), escape(b.title(b.here+1)))
	}
	w.WriteString("</nav>\n")
}
