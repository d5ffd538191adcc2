package repo_test

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSnippets_AreCodeThatCompiles finds each block of Go in the documentation in a Go file of the
// repository: an Example function, a test or a program.
//
// The lines are compared without their indentation and without empty lines. In the documentation a …
// stands for anything, in one line or over many, but not beyond the end of a function; on a line of its
// own it may have a comment. What the code does about an error may be left out: `if err != nil { … }` and
// `require.NoError(t, err)`. A block that begins with a package clause is a whole file from there on, and
// leaves out nothing without a ….
func TestSnippets_AreCodeThatCompiles(t *testing.T) {
	t.Parallel()
	var sources []source
	eachFile(t, func(file, _ string) { sources = append(sources, readSource(t, file)) })
	for _, found := range snippets(t) {
		t.Run(found.place, func(t *testing.T) {
			t.Parallel()
			if missing, nearest := found.findIn(sources); missing >= 0 {
				t.Errorf("%s: no code that compiles has this block. The first line that differs is\n\t%s\nThe nearest code is %s",
					found.place, found.lines[missing], nearest)
			}
		})
	}
}

// snippet is a block of Go in the documentation.
type snippet struct {
	place string   // file:line of its first line
	lines []string // normalized
}

// designs shows code that `oncebox design --code` writes; its tests compile it.
const designs = "docs/example-design"

// snippets returns those of all pages.
func snippets(t *testing.T) []snippet {
	t.Helper()
	var found []snippet
	require.NoError(t, filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (strings.HasPrefix(entry.Name(), ".") && file != "." || filepath.ToSlash(file) == designs) {
			return filepath.SkipDir
		}
		if filepath.Ext(file) != ".md" {
			return nil
		}
		page, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		var block *snippet
		for number, line := range strings.Split(string(page), "\n") {
			switch line = normalize(line); {
			case line == "```go":
				block = &snippet{place: fmt.Sprintf("%s:%d", filepath.ToSlash(file), number+2)}
			case block != nil && line == "```":
				require.NotEmpty(t, block.lines, "%s: an empty block", block.place)
				found = append(found, *block)
				block = nil
			case block != nil && strings.HasPrefix(line, "… //"): // it says what is left out
				block.lines = append(block.lines, "…")
			case block != nil && line != "":
				block.lines = append(block.lines, line)
			}
		}
		return nil
	}))
	return found
}

// normalize returns the line with single spaces, since gofmt aligns comments in each place anew.
func normalize(line string) string { return strings.Join(strings.Fields(line), " ") }

// endOfDeclaration stands at the end of a line that ends a declaration. No … reaches beyond it.
const endOfDeclaration = "\x00"

// source is a Go file, with what is needed to name the place of a match.
type source struct {
	file    string
	text    string // normalized, without empty lines
	numbers []int  // of the lines of text
}

func readSource(t *testing.T, file string) source {
	t.Helper()
	code, err := os.ReadFile(file)
	require.NoError(t, err)
	s := source{file: file}
	var text strings.Builder
	for number, line := range strings.Split(string(code), "\n") {
		normal := normalize(line)
		if normal == "" {
			continue
		}
		text.WriteString(normal)
		if strings.HasPrefix(line, "}") || strings.HasPrefix(line, ")") {
			text.WriteString(endOfDeclaration)
		}
		text.WriteByte('\n')
		s.numbers = append(s.numbers, number+1)
	}
	s.text = text.String()
	return s
}

// line returns the place and the text of the line that begins at the byte at.
func (s source) line(at int) string {
	if at == len(s.text) {
		return s.file + ": the end of the file"
	}
	line, _, _ := strings.Cut(s.text[at:], "\n")
	return fmt.Sprintf("%s:%d:\n\t%s", s.file, s.numbers[strings.Count(s.text[:at], "\n")], strings.TrimSuffix(line, endOfDeclaration))
}

// findIn looks for the block, and returns the index of the first line that no code has after the lines
// before it, or -1; and the code that is nearest.
func (b snippet) findIn(sources []source) (missing int, nearest string) {
	for n := len(b.lines); n > 0; n-- {
		pattern := b.pattern(n)
		for _, s := range sources {
			if !strings.Contains(s.text, b.longest(n)) {
				continue // this is quicker than the pattern
			}
			if match := pattern.FindStringIndex(s.text); match != nil && n == len(b.lines) {
				return -1, ""
			} else if match != nil {
				return n, s.line(match[1])
			}
		}
	}
	return 0, mostAlike(b.lines[0], sources)
}

// mostAlike returns the line that begins like the given one for as long as any does.
func mostAlike(line string, sources []source) string {
	for n := len(line); n > 0; n-- {
		for _, s := range sources {
			if at := strings.Index(s.text, "\n"+line[:n]); at >= 0 {
				return s.line(at + 1)
			}
		}
	}
	return "nowhere"
}

// longest returns the longest part of the first n lines that the code must have as it is.
func (b snippet) longest(n int) string {
	parts := strings.Split(strings.Join(b.lines[:n], "…"), "…")
	return slices.MaxFunc(parts, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
}

// pattern matches the first n lines.
func (b snippet) pattern(n int) *regexp.Regexp {
	const newline = endOfDeclaration + `?\n`
	next, end := newline+`(?:if err != nil \{\n(?:.+\n){1,2}?\}\n|require\.NoError\(t, err\)\n)*`, ""
	if strings.HasPrefix(b.lines[0], "package ") {
		next = newline
		if n == len(b.lines) {
			end = `\z`
		}
	}
	lines := make([]string, n)
	for i, line := range b.lines[:n] {
		lines[i] = strings.ReplaceAll(regexp.QuoteMeta(line), "…", `[^`+endOfDeclaration+`]*?`)
	}
	return regexp.MustCompile(`(?m)^` + strings.Join(lines, next) + next + end)
}
