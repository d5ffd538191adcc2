package document

import (
	"fmt"
	"time"
)

// Document is a text in sections, with what matters most on its first screen.
type Document struct {
	// Kind is the type of document, shown above Title.
	Kind, Title string
	Lead        Text
	// Points are lists on the first screen, side by side where there is room.
	Points []Points
	// Sections are numbered in their order.
	Sections []Section
	// Date is the date of the content, shown before Footer.
	Date   time.Time
	Footer Text
	// Memory is kept in a comment, for the program that writes the document again.
	Memory []byte
}

// Points is a list with a title.
type Points struct {
	Title string
	Items []Paragraph
	// Beside puts it into the second column.
	Beside bool
	// Soft de-emphasises the list.
	Soft bool
}

// Section is a part of a document that is never split.
type Section struct {
	// ID is its anchor: small letters, digits and dashes. It is unique in the document, as those of
	// all [Heading] are.
	ID, Title string
	// Summary says in a line what is in it, for the index of a folder.
	Summary string
	// Page is the name of the folder's page it is on, as in "03-concurrency-and-recovery". Sections of a
	// page follow one another. Empty for the index.
	Page string
	// Unnumbered is for an appendix.
	Unnumbered bool
	Blocks     []Block
}

// Block is a [Paragraph], [List], [Table], [Code], [Heading] or [Figure].
type Block interface{ block() }

// Paragraph is a text with its sources.
type Paragraph struct {
	Text Text
	From []Source
}

// List is a list of points.
type List struct{ Items []Paragraph }

// Table has a heading for each column. The first column names what the row is about.
type Table struct {
	Columns []string
	Rows    []Row
}

// Row is a row of a [Table].
type Row struct {
	Cells []Text
	From  []Source
}

// Code is shown as it is.
type Code struct {
	// Language is that of Markdown's fences, as in "go" or "sql".
	Language, Text string
}

// Heading is a subheading. In a numbered section it has a number such as 4.2.
type Heading struct {
	ID    string
	Title Text
}

// Figure is a drawing. Beside is shown next to it if there is room, and below it otherwise.
type Figure struct {
	Drawing Drawing
	Beside  []Block
}

// Drawing can be drawn in both formats.
type Drawing interface {
	// Mermaid is its source, for Markdown.
	Mermaid() string
	// SVG is an element for HTML. It takes its colours from the page's variables.
	SVG() string
}

func (Paragraph) block() {}
func (List) block()      {}
func (Table) block()     {}
func (Code) block()      {}
func (Heading) block()   {}
func (Figure) block()    {}

// Origin is the kind of a [Source].
type Origin string

// The origins of what a document says.
const (
	// Person: it is an answer to a question.
	Person Origin = "person"
	// Program: it is in the source.
	Program Origin = "program"
	// Running: services have reported it, or the database has it.
	Running Origin = "running"
	// Known: it holds everywhere, as a default or a provider's rule does.
	Known Origin = "known"
)

// Source identifies where a statement comes from.
type Source struct {
	By Origin `json:"by"`
	// File is a slash-separated path relative to the working directory, or empty if there is no file.
	File string `json:"file,omitempty"`
	// Line counts from 1; 0 for the whole file.
	Line int `json:"line,omitempty"`
}

// String is the place, as in "shop/protect.go:40".
func (s Source) String() string {
	switch {
	case s.File == "" && s.By == Running:
		return "the database"
	case s.File == "" && s.By == Known:
		return "a default of oncebox, or a provider’s rule"
	case s.File == "":
		return string(s.By)
	case s.Line == 0:
		return s.File
	}
	return fmt.Sprintf("%s:%d", s.File, s.Line)
}
