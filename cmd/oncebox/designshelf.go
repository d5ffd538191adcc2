package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// shelf is where a document is kept: as a file, or as a folder of the same name.
type shelf struct {
	base   string // without the extension
	format document.Format
	layout document.Layout
	// was holds the existing document's files, if any, with the index page first.
	was []document.File
	// memory and written come from [document.Memory]. own is set if they exist, which shows that this command wrote
	// the document.
	memory  []byte
	written time.Time
	own     bool
}

// findShelf reads the existing document in the requested format, or in any if none was requested. If out is a folder
// that is not a document, the document is usualName inside it.
func findShelf(out, format, layout string) (s shelf, err error) {
	if about, err := os.Stat(out); strings.HasSuffix(out, "/") || err == nil && about.IsDir() && !holdsDocument(out) {
		out = filepath.Join(out, usualName)
	}
	s.base, s.layout = out, document.Layout(strings.ToLower(layout))
	if !slices.Contains([]document.Layout{document.Auto, document.Single, document.Folder}, s.layout) {
		return s, wrongUse("--layout %s: it is single, folder or auto", layout)
	}
	formats := map[string]document.Format{"html": document.HTML, "htm": document.HTML, "md": document.Markdown, "markdown": document.Markdown}
	ending := strings.ToLower(strings.TrimPrefix(filepath.Ext(out), "."))
	if found, is := formats[ending]; is {
		s.base, s.format = strings.TrimSuffix(out, filepath.Ext(out)), found
	}
	if format != "" {
		asked, is := formats[strings.ToLower(format)]
		switch {
		case !is:
			return s, wrongUse("--format %s: it is html or md", format)
		case s.format != "" && s.format != asked:
			return s, wrongUse("the extension of --out %s does not match --format %s", out, format)
		}
		s.format = asked
	}
	among := []document.Format{s.format}
	if s.format == "" {
		among = []document.Format{document.HTML, document.Markdown}
		s.format = document.HTML
	}
	var there []string
	for _, one := range among {
		was, err := s.read(one)
		if err != nil {
			return s, fmt.Errorf("read the document: %w", err)
		}
		if len(was) > 0 {
			s.was, s.format, there = was, one, append(there, string(one))
		}
	}
	if len(there) > 1 {
		return s, wrongUse("%s is there as %s: say with --format which is meant, or remove one", s.base, strings.Join(there, " and as "))
	}
	s.memory, s.written, err = document.Memory(s.was)
	s.own = err == nil
	return s, nil
}

// usualName is the default name of the document.
const usualName = "idempotency-design"

// holdsDocument reports whether a folder is a document, or is beside one of its name.
func holdsDocument(dir string) bool {
	for _, format := range []document.Format{document.HTML, document.Markdown} {
		files, err := shelf{base: dir}.read(format)
		if _, _, none := document.Memory(files); err == nil && none == nil {
			return true
		}
	}
	return false
}

// single returns the path of a single-file document.
func (s shelf) single(format document.Format) string { return s.base + "." + string(format) }

func (s shelf) read(format document.Format) (files []document.File, err error) {
	content, err := os.ReadFile(s.single(format))
	if err == nil {
		return []document.File{{Name: filepath.Base(s.single(format)), Content: content}}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	first := map[document.Format]string{document.HTML: "index.html", document.Markdown: "README.md"}[format]
	if content, err = os.ReadFile(filepath.Join(s.base, first)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	files = append(files, document.File{Name: first, Content: content})
	names, _ := filepath.Glob(filepath.Join(s.base, "*."+string(format))) // fails for a wrong pattern only, and then finds nothing
	for _, name := range append(names, filepath.Join(s.base, "assets", "styles.css")) {
		name, _ := filepath.Rel(s.base, name)
		name = filepath.ToSlash(name)
		if name == first || !bytes.Contains(files[0].Content, []byte(name)) {
			continue // not ours: the index page links to all our files
		}
		content, err := os.ReadFile(filepath.Join(s.base, name))
		if err != nil {
			return nil, err
		}
		files = append(files, document.File{Name: name, Content: content})
	}
	return files, nil
}

// path is where a file of the document is.
func (s shelf) path(files []document.File, i int) string {
	if len(files) == 1 {
		return s.single(s.format)
	}
	return filepath.Join(s.base, filepath.FromSlash(files[i].Name))
}

// same reports whether the files match those on disk.
func (s shelf) same(files []document.File) bool {
	for i, file := range files {
		is, err := os.ReadFile(s.path(files, i))
		if err != nil || !bytes.Equal(is, file.Content) {
			return false
		}
	}
	return true
}

// put writes the files and returns their paths. Those that the document no longer has are removed.
func (s shelf) put(files []document.File, force bool) (paths []string, err error) {
	for i := range files {
		paths = append(paths, s.path(files, i))
		if _, err := os.Stat(paths[i]); err == nil && !s.own && !force {
			return nil, fmt.Errorf("%s is there, and this command has not written it: write elsewhere with --out, or overwrite it with --force", paths[i])
		}
	}
	for i, file := range files {
		if err := os.MkdirAll(filepath.Dir(paths[i]), 0o755); err != nil { //nolint:gosec // it is to be read by all
			return nil, err
		}
		if err := os.WriteFile(paths[i], file.Content, 0o644); err != nil { //nolint:gosec // the same
			return nil, err
		}
	}
	for i := range s.was {
		if old := s.path(s.was, i); s.own && !slices.Contains(paths, old) {
			if err := os.Remove(old); err != nil {
				return nil, err
			}
			_ = os.Remove(filepath.Dir(old)) // if it is empty now
		}
	}
	return paths, nil
}
