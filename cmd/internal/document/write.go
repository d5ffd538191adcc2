package document

import (
	"bytes"
	"errors"
	"fmt"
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
