package document

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// book is a document with its pages, in which each anchor has its place.
type book struct {
	Document
	format Format
	pages  []page // the first is the index
	at     map[string]place
	here   int     // the page that is written
	within string  // what links are in, for errors
	wrong  []error // links and anchors
}

// place is what an anchor names.
type place struct {
	page          int
	number, title string // there is no number in an appendix
}

// bind numbers the sections and finds the place of each anchor.
func bind(doc Document, format Format, pages []page) *book {
	b := &book{Document: doc, format: format, pages: pages, at: map[string]place{}}
	count := 0
	for i, one := range pages {
		if slices.ContainsFunc(pages[:i], func(other page) bool { return other.name == one.name }) {
			b.wrong = append(b.wrong, fmt.Errorf("sections of the page %q do not follow one another", one.name))
		}
		for _, section := range one.sections {
			number := ""
			if !section.Unnumbered {
				count++
				number = strconv.Itoa(count)
			}
			b.anchor(section.ID, place{i, number, section.Title})
			for j, heading := range headings(section.Blocks) {
				at := place{page: i, title: heading.Title.String()}
				if number != "" {
					at.number = fmt.Sprintf("%s.%d", number, j+1)
				}
				b.anchor(heading.ID, at)
			}
		}
	}
	return b
}

func (b *book) anchor(id string, at place) {
	if _, twice := b.at[id]; twice || id == "" || strings.Trim(id, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		b.wrong = append(b.wrong, fmt.Errorf("%q can't have the anchor %q: it needs one of its own, of small letters, digits and dashes", at.title, id))
	}
	b.at[id] = at
}

// headings are those within a section, in their order.
func headings(blocks []Block) []Heading {
	var all []Heading
	for _, block := range blocks {
		switch one := block.(type) {
		case Heading:
			all = append(all, one)
		case Figure:
			all = append(all, headings(one.Beside)...)
		}
	}
	return all
}

// link returns the address for what a span leads to, from the page that is written, and its words.
func (b *book) link(span Span) (address, words string) {
	id, inside := strings.CutPrefix(span.To, "#")
	if !inside {
		to, err := url.Parse(span.To)
		if err != nil || to.Scheme != "https" || to.Host == "" {
			b.wrong = append(b.wrong, fmt.Errorf("%q leads to %q, which is neither an anchor nor an address with https", b.within, span.To))
			return "", span.Text
		}
		return to.String(), span.Text
	}
	at, there := b.at[id]
	if !there {
		b.wrong = append(b.wrong, fmt.Errorf("%q leads to %q, and nothing has that anchor", b.within, span.To))
	}
	if words = span.Text; words == "" {
		words = at.number
	}
	if words == "" {
		words = at.title
	}
	return b.address(id), words
}

// address is that of an anchor, from the page that is written.
func (b *book) address(id string) string {
	if at := b.at[id]; at.page != b.here {
		return b.file(at.page) + "#" + id
	}
	return "#" + id
}

// file is the name of a page.
func (b *book) file(page int) string {
	switch {
	case page > 0:
		return b.pages[page].name + "." + string(b.format)
	case b.format == HTML:
		return "index.html"
	default:
		return "README.md"
	}
}

// name is what the whole is called where it stands alone.
func (b *book) name() string { return b.Kind + ": " + b.Title }

// title is what a page is called.
func (b *book) title(page int) string {
	if page == 0 {
		return b.Title
	}
	return b.pages[page].title()
}

func (b *book) summary(page int) string {
	if len(b.pages) == 1 {
		return ""
	}
	var titles []string
	if page == 0 {
		titles = append(titles, "overview")
	}
	for _, section := range b.pages[page].sections {
		titles = append(titles, section.Title)
	}
	return strings.Join(titles, ", ")
}

// date is that of the document, as people write it.
func (b *book) date() string { return b.Date.Format("2 January 2006") }
