package document

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	fewPages, manyPages = 4, 8 // besides the index
	screen              = 45   // lines of text on a laptop
	enormous            = 12 * screen
)

// page is a file of a folder.
type page struct {
	name     string // without its ending; empty for the index
	sections []Section
	topics   string // what its name says, and those of pages that have joined it
}

func newPage(name string, sections ...Section) page {
	_, words, _ := strings.Cut(name, "-")
	return page{name, sections, strings.ReplaceAll(words, "-", " ")}
}

// title makes "Concurrency and recovery" of "03-concurrency-and-recovery".
func (p page) title() string {
	first, size := utf8.DecodeRuneInString(p.topics)
	return string(unicode.ToUpper(first)) + p.topics[size:]
}

func (p page) height() int {
	sum := 8 // what stands above and below
	for _, one := range p.sections {
		sum += height(one.Blocks)
	}
	return sum
}

// paginate puts sections on the pages that they name. What is less than a screen joins a neighbour, and
// what is enormous is divided between sections. The index is first.
func paginate(sections []Section) []page {
	index, pages := page{}, []page(nil)
	for _, one := range sections {
		switch last := len(pages) - 1; {
		case one.Page == "" && last < 0:
			index.sections = append(index.sections, one)
		case last >= 0 && (one.Page == pages[last].name || one.Page == ""):
			pages[last].sections = append(pages[last].sections, one)
		default:
			pages = append(pages, newPage(one.Page, one))
		}
	}
	for len(pages) > fewPages {
		small := smallest(pages)
		if len(pages) <= manyPages && pages[small].height() >= screen {
			break
		}
		pages = join(pages, small)
	}
	for i := len(pages) - 1; i >= 0; i-- {
		parts := min(1+pages[i].height()/enormous, 1+manyPages-len(pages))
		pages = slices.Replace(pages, i, i+1, pages[i].divide(parts)...)
	}
	return append([]page{index}, pages...)
}

func smallest(pages []page) int {
	least := 0
	for i := range pages {
		if pages[i].height() < pages[least].height() {
			least = i
		}
	}
	return least
}

// join puts a page together with its smaller neighbour, under the name of the larger of both.
func join(pages []page, i int) []page {
	if i == len(pages)-1 || i > 0 && pages[i-1].height() < pages[i+1].height() {
		i--
	}
	both := page{pages[i].name, slices.Concat(pages[i].sections, pages[i+1].sections), pages[i].topics + ", " + pages[i+1].topics}
	if pages[i+1].height() > pages[i].height() {
		both.name = pages[i+1].name
	}
	return slices.Replace(pages, i, i+2, both)
}

// divide makes several pages of one, of about the same height. The names of other pages stay as they are:
// after "04-payments-and-sagas" comes "04b-checkout".
func (p page) divide(parts int) []page {
	number, _, _ := strings.Cut(p.name, "-")
	pages, sum, each := []page{{name: p.name, topics: p.topics}}, 0, p.height()/parts
	for _, one := range p.sections {
		last := len(pages) - 1
		tall := height(one.Blocks)
		if sum+tall/2 > each*len(pages) && len(pages) < parts && len(pages[last].sections) > 0 {
			pages = append(pages, newPage(number+string(rune('b'+last))+"-"+one.ID))
			last++
		}
		pages[last].sections = append(pages[last].sections, one)
		sum += tall
	}
	return pages
}

// height is about how many lines blocks take on a laptop.
func height(blocks []Block) int {
	const line = 90 // letters
	rows := func(text Text, width int) int { return 1 + utf8.RuneCountInString(text.String())/width }
	sum := 0
	for _, block := range blocks {
		switch one := block.(type) {
		case Paragraph:
			sum += rows(one.Text, line) + 1
		case List:
			for _, item := range one.Items {
				sum += rows(item.Text, line)
			}
		case Table:
			for _, row := range one.Rows {
				most := 1
				for _, cell := range row.Cells {
					most = max(most, rows(cell, line/len(row.Cells)))
				}
				sum += most
			}
		case Code:
			sum += strings.Count(one.Text, "\n") + 2
		case Heading:
			sum += 3
		case Figure:
			sum += max(strings.Count(one.Drawing.Mermaid(), "\n"), height(one.Beside))
		}
	}
	return sum
}
