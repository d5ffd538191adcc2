package designer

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

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// output is where a document is kept: as a file, or as a folder of the same name.
type output struct {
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

// findOutput reads the existing document in the requested format, or in any if none was requested. If out is a folder
// that is not a document, the document is usualName inside it.
func findOutput(out, format, layout string) (o output, err error) {
	if about, err := os.Stat(out); strings.HasSuffix(out, "/") || err == nil && about.IsDir() && !holdsDocument(out) {
		out = filepath.Join(out, usualName)
	}
	o.base, o.layout = out, document.Layout(strings.ToLower(layout))
	if !slices.Contains([]document.Layout{document.Auto, document.Single, document.Folder}, o.layout) {
		return o, cli.WrongUse("--layout %s: it is single, folder or auto", layout)
	}
	formats := map[string]document.Format{"html": document.HTML, "htm": document.HTML, "md": document.Markdown, "markdown": document.Markdown}
	ending := strings.ToLower(strings.TrimPrefix(filepath.Ext(out), "."))
	if found, is := formats[ending]; is {
		o.base, o.format = strings.TrimSuffix(out, filepath.Ext(out)), found
	}
	if format != "" {
		asked, is := formats[strings.ToLower(format)]
		switch {
		case !is:
			return o, cli.WrongUse("--format %s: it is html or md", format)
		case o.format != "" && o.format != asked:
			return o, cli.WrongUse("the extension of --out %s does not match --format %s", out, format)
		}
		o.format = asked
	}
	among := []document.Format{o.format}
	if o.format == "" {
		among = []document.Format{document.HTML, document.Markdown}
		o.format = document.HTML
	}
	var there []string
	for _, one := range among {
		was, err := o.read(one)
		if err != nil {
			return o, fmt.Errorf("read the document: %w", err)
		}
		if len(was) > 0 {
			o.was, o.format, there = was, one, append(there, string(one))
		}
	}
	if len(there) > 1 {
		return o, cli.WrongUse("%s is there as %s: say with --format which is meant, or remove one", o.base, strings.Join(there, " and as "))
	}
	o.memory, o.written, err = document.Memory(o.was)
	o.own = err == nil
	return o, nil
}

// usualName is the default name of the document.
const usualName = "idempotency-design"

// holdsDocument reports whether a folder is a document, or is beside one of its name.
func holdsDocument(dir string) bool {
	for _, format := range []document.Format{document.HTML, document.Markdown} {
		files, err := output{base: dir}.read(format)
		if _, _, none := document.Memory(files); err == nil && none == nil {
			return true
		}
	}
	return false
}

// single returns the path of a single-file document.
func (o output) single(format document.Format) string { return o.base + "." + string(format) }

func (o output) read(format document.Format) (files []document.File, err error) {
	content, err := os.ReadFile(o.single(format))
	if err == nil {
		return []document.File{{Name: filepath.Base(o.single(format)), Content: content}}, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	first := map[document.Format]string{document.HTML: "index.html", document.Markdown: "README.md"}[format]
	if content, err = os.ReadFile(filepath.Join(o.base, first)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	files = append(files, document.File{Name: first, Content: content})
	names, _ := filepath.Glob(filepath.Join(o.base, "*."+string(format))) // fails for a wrong pattern only, and then finds nothing
	for _, name := range append(names, filepath.Join(o.base, "assets", "styles.css")) {
		name, _ := filepath.Rel(o.base, name)
		name = filepath.ToSlash(name)
		if name == first || !bytes.Contains(files[0].Content, []byte(name)) {
			continue // not ours: the index page links to all our files
		}
		content, err := os.ReadFile(filepath.Join(o.base, name))
		if err != nil {
			return nil, err
		}
		files = append(files, document.File{Name: name, Content: content})
	}
	return files, nil
}

// path is where a file of the document is.
func (o output) path(files []document.File, i int) string {
	if len(files) == 1 {
		return o.single(o.format)
	}
	return filepath.Join(o.base, filepath.FromSlash(files[i].Name))
}

// same reports whether the files match those on disk.
func (o output) same(files []document.File) bool {
	for i, file := range files {
		is, err := os.ReadFile(o.path(files, i))
		if err != nil || !bytes.Equal(is, file.Content) {
			return false
		}
	}
	return true
}

// put writes the files and returns their paths. Those that the document no longer has are removed.
func (o output) put(files []document.File, force bool) (paths []string, err error) {
	for i := range files {
		paths = append(paths, o.path(files, i))
		if _, err := os.Stat(paths[i]); err == nil && !o.own && !force {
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
	for i := range o.was {
		if old := o.path(o.was, i); o.own && !slices.Contains(paths, old) {
			if err := os.Remove(old); err != nil {
				return nil, err
			}
			_ = os.Remove(filepath.Dir(old)) // if it is empty now
		}
	}
	return paths, nil
}
