package document

import (
	"bytes"
	"html"
	"regexp"
	"strings"
)

// spoken is a line of a written document without its marks: a paragraph, a row, a heading or a line of code.
type spoken struct {
	about     string // the first cell of a row
	sentences []string
}

func (s spoken) String() string {
	text := strings.Join(s.sentences, " ")
	if s.about != "" {
		return s.about + ": " + text
	}
	return text
}

var number = regexp.MustCompile(`^\d+$`)

var (
	// silent matches what comparisons ignore: styling, navigation, sources and metadata. Drawings are compared by their
	// source.
	silent = regexp.MustCompile(`(?s)<head>.*?</head>|<nav.*?</nav>|<svg.*?</svg>|<details>.*?</details>|<!-- written.*?-->|<!-- mermaid[^\n]*|\n-->`)

	htmlCells = regexp.MustCompile(`</t[hd]>`)
	breaks    = regexp.MustCompile(`<br>|</?p>`)
	tags      = regexp.MustCompile(`<[^>]*>`)

	markdownBegin = regexp.MustCompile(`^(?:- |#+ |[0-9]+\. )`)
	markdownMarks = regexp.MustCompile("\\\\([[:punct:]])|`([^`]*)`|\\]\\([^)]*\\)|\\*\\*|\\[")

	sentenceEnd = regexp.MustCompile(`[.!?] `)
)

// listen returns what a file says, line by line.
func listen(file File, format Format) []spoken {
	var all []spoken
	text := silent.ReplaceAllString(string(bytes.ReplaceAll(file.Content, []byte("\r\n"), []byte("\n"))), "")
	fence := "" // that of the code in Markdown that it is at, where nothing is a mark
	for _, line := range strings.Split(text, "\n") {
		one := hear(line, format)
		ticks := line[:len(line)-len(strings.TrimLeft(line, "`"))]
		switch {
		case format == HTML:
		case fence == "" && len(ticks) >= 3:
			fence = ticks
			continue
		case fence != "" && line == fence:
			fence = ""
			continue
		case fence != "":
			one = spoken{sentences: []string{strings.TrimSpace(line)}}
		}
		if one.String() != "" {
			all = append(all, one)
		}
	}
	return all
}

// hear takes the marks from a line.
func hear(line string, format Format) spoken {
	var cells []string
	switch {
	case format == HTML:
		cells = htmlCells.Split(line, -1)
	case strings.HasPrefix(line, "| "):
		cells = strings.Split(strings.Trim(line, "|"), " | ")
	default:
		cells = []string{markdownBegin.ReplaceAllString(line, "")}
	}
	var heard spoken
	if len(cells) > 2 && number.MatchString(words(cells[0], format)) { // it says nothing
		cells = cells[1:]
	}
	if len(cells) > 1 { // a row is about what its first line names
		name := append(breaks.Split(cells[0], 2), "")
		heard.about = words(name[0], format)
		cells[0] = name[1]
	}
	for _, cell := range cells {
		if cell = words(cell, format); cell != "" {
			heard.sentences = append(heard.sentences, sentences(cell)...)
		}
	}
	return heard
}

// words are what is left of a text without its marks.
func words(text string, format Format) string {
	text = tags.ReplaceAllString(breaks.ReplaceAllString(text, " "), "")
	if format == Markdown {
		text = markdownMarks.ReplaceAllString(text, "$1$2")
	}
	return strings.TrimSpace(strings.ReplaceAll(html.UnescapeString(text), "\u00a0", " "))
}

func sentences(text string) []string {
	var all []string
	for {
		end := sentenceEnd.FindStringIndex(text)
		if end == nil {
			return append(all, text)
		}
		all, text = append(all, text[:end[0]+1]), text[end[1]:]
	}
}
