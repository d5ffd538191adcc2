package document

import (
	"bytes"
	"errors"
	"fmt"
	"html"
	"regexp"
	"strings"
	"time"
)

// Format is how a document is written.
type Format string

// The formats.
const (
	HTML     Format = "html"
	Markdown Format = "md"
)

// Layout says how many files a document becomes.
type Layout string

// The layouts.
const (
	// Auto is one file, or a folder when that would be long.
	Auto   Layout = "auto"
	Single Layout = "single"
	Folder Layout = "folder"
)

// File is an output file.
type File struct {
	// Name is relative to the folder and has slashes. The first file is index.html or README.md.
	Name    string
	Content []byte
	// Summary says in a phrase what is in it; empty for a document in one file.
	Summary string
}

// A document that exceeds one of these in a single file is long.
const (
	manyLines = 1500
	manyBytes = 100 << 10
	manyLong  = 6 // sections of more than a screen
)

// Write returns the files of the document: one, or those of a folder. The same document gives the same
// bytes. A link that leads nowhere is an error.
func Write(doc Document, format Format, layout Layout) ([]File, error) {
	if format != HTML && format != Markdown {
		return nil, fmt.Errorf("there is no format %q, only %s and %s", format, HTML, Markdown)
	}
	switch layout {
	case Auto, Single, Folder:
	default:
		return nil, fmt.Errorf("there is no layout %q, only %s, %s and %s", layout, Auto, Single, Folder)
	}
	if layout != Folder {
		files, err := bind(doc, format, []page{{sections: doc.Sections}}).write()
		if err != nil || layout == Single || !long(files[0].Content, doc.Sections) {
			return files, err
		}
	}
	return bind(doc, format, paginate(doc.Sections)).write()
}

func long(content []byte, sections []Section) bool {
	above := 0
	for _, one := range sections {
		if height(one.Blocks) > screen {
			above++
		}
	}
	return bytes.Count(content, []byte("\n")) > manyLines || len(content) > manyBytes || above > manyLong
}

// write returns the pages, unless something is wrong with the document.
func (b *book) write() ([]File, error) {
	var files []File
	for i := range b.pages {
		b.here = i
		file := File{Name: b.file(i), Summary: b.summary(i)}
		if b.format == HTML {
			file.Content = b.htmlPage()
		} else {
			file.Content = b.markdownPage()
		}
		files = append(files, file)
	}
	if b.format == HTML && len(b.pages) > 1 {
		files = append(files, File{Name: stylesheet, Content: []byte(styles), Summary: "how all pages look"})
	}
	if len(b.wrong) > 0 {
		return nil, errors.Join(b.wrong...)
	}
	return files, nil
}

// comment keeps a text where people don't see it. It is escaped, so that no "-->" in it ends the comment.
func comment(kind, text string) string {
	return fmt.Sprintf("<!-- %s, with &lt; &gt; &amp; as in HTML\n%s\n-->\n", kind, strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(strings.TrimRight(text, "\n")))
}

var comments = regexp.MustCompile(`<!-- ([^,\n]+), with &lt; &gt; &amp; as in HTML\r?\n([^>]*?)\r?\n-->\r?\n`)

func uncomment(text string) string {
	return html.UnescapeString(strings.ReplaceAll(text, "\r\n", "\n"))
}

// memory returns the comment that stores the document's Memory and date.
func (b *book) memory() string {
	return comment("written "+b.Date.Format(time.RFC3339), string(b.Memory))
}

// Memory returns the text of [Document.Memory] and the date that were stored in the written files.
func Memory(was []File) (memory []byte, written time.Time, err error) {
	for _, file := range was {
		for _, found := range comments.FindAllSubmatch(file.Content, -1) {
			if date, is := strings.CutPrefix(string(found[1]), "written "); is {
				written, err = time.Parse(time.RFC3339, date)
				return []byte(uncomment(string(found[2]))), written, err
			}
		}
	}
	return nil, time.Time{}, errors.New("its closing metadata comment is missing: another program wrote it, or its last lines were edited")
}
