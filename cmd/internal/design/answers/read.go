package answers

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// Read parses an answer file of up to 1 MB. name is the file's name in sources. An error is a [Mistake], or all
// [Mistakes] of the file.
//
// A fact without a value has a reason only: the value is the program's.
func Read(name string, content []byte) (design.Facts, error) {
	content, err := decode(name, content)
	if err != nil {
		return design.Facts{}, err
	}
	r := &reader{file: name, tabbed: make(map[int]int)}
	var facts design.Facts
	if whole := r.parse(content); whole != nil {
		facts = r.facts(r.read(file, whole))
	}
	if len(r.mistakes) > 0 {
		return design.Facts{}, r.mistakes.sorted()
	}
	return facts, nil
}

// reader reads one file.
type reader struct {
	file     string
	mistakes Mistakes
	// tabbed says for a line by how much it was moved right when its tabs were exchanged.
	tabbed map[int]int
	// seen counts what was looked at. Aliases can make a small file a large one.
	seen int
}

// fullest is how many entries a file may have, with those that aliases repeat.
const fullest = 500_000

// read takes what stands at a place, by its form. An entry that is empty says nothing.
func (r *reader) read(form form, at *yaml.Node) said {
	if at = r.resolve(at); at.Kind == yaml.ScalarNode && at.Tag == "!!null" {
		return said{at: at}
	}
	whole := form.read(r, at)
	whole.at = at
	return whole
}

// resolve is what an alias stands for, and every other node itself.
func (r *reader) resolve(at *yaml.Node) *yaml.Node {
	if r.seen++; r.seen == fullest {
		r.wrong(at, "the file has more than %d entries, with those that aliases repeat", fullest)
	}
	if r.seen >= fullest || len(r.mistakes) >= most { // the rest is not read
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: at.Line, Column: at.Column}
	}
	if at.Kind == yaml.AliasNode {
		return at.Alias
	}
	return at
}

// numbered matches text that YAML mistakes for a comment, as in "order #61 is charged twice".
var numbered = regexp.MustCompile(`^#\d`)

// words are a text as it was meant: an empty entry is none, and quotes of word processors are quotes.
func (r *reader) words(at *yaml.Node) string {
	switch {
	case at.Tag == "!!null":
		return ""
	case strings.HasPrefix(at.Tag, "!") && !strings.HasPrefix(at.Tag, "!!"):
		r.wrong(at, "a text can't begin with this sign: %s", quotes)
	case numbered.MatchString(at.LineComment):
		r.wrong(at, "`%s` is a comment here, and no part of the text: %s", short(at.LineComment), quotes)
	case at.Style == 0:
		return unquoted(at.Value)
	}
	return strings.TrimSpace(at.Value)
}

// largest is how many bytes a file may have: a thousand actions have a third of it.
const largest = 1 << 20

// Load returns the content of a file for [Read]. Of one that is too large it reads only enough to be refused.
func Load(name string) ([]byte, error) {
	file, err := os.Open(name) //nolint:gosec // the user has named it
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(file, largest+1))
	return content, errors.Join(err, file.Close())
}

// hidden are spaces that look like others at the beginning of a line. Web pages have them.
var hidden = regexp.MustCompile("(?m)^[ \u00a0\u2007\u2009\u202f\u3000]*[\u00a0\u2007\u2009\u202f\u3000]")

// joined is a colon with a space after it that is none for YAML.
var joined = regexp.MustCompile("(?m)^([^:#]+:)[\u00a0\u2007\u2009\u202f\u3000]")

// blank matches lines of only spaces and tabs.
var blank = regexp.MustCompile(`(?m)^[ \t]+$`)

// ends are line ends of Windows and of old Macs.
var ends = regexp.MustCompile(`\r\n?`)

// decode gives a file as UTF-8 without a byte order mark and with plain line ends, however an editor has saved it.
func decode(name string, content []byte) ([]byte, error) {
	if len(content) > largest {
		return nil, Mistake{name, 1, 1, fmt.Sprintf("the file is too large, and %d KB are read at most: describe each part of the system by itself", largest>>10)}
	}
	content = ends.ReplaceAll(bytes.TrimPrefix(utf8Of(content), []byte("\ufeff")), []byte("\n"))
	for i, line := range bytes.Split(content, []byte("\n")) {
		column := 1
		for rest := line; len(rest) > 0; column++ {
			letter, size := utf8.DecodeRune(rest)
			if letter == utf8.RuneError && size == 1 {
				return nil, Mistake{name, i + 1, column, "this letter is not in UTF-8: save the file with that encoding"}
			}
			if letter < ' ' && letter != '\t' || letter == 0x7f {
				return nil, Mistake{name, i + 1, column, "there is a control character: is this a text file?"}
			}
			rest = rest[size:]
		}
	}
	content = joined.ReplaceAll(content, []byte("$1 "))
	content = blank.ReplaceAll(content, nil)
	return hidden.ReplaceAllFunc(content, func(indent []byte) []byte {
		return bytes.Repeat([]byte(" "), utf8.RuneCount(indent))
	}), nil
}

// utf8Of converts UTF-16, which Windows calls Unicode, to UTF-8. Without a byte order mark, it detects UTF-16 by the
// zero byte of the first character.
func utf8Of(content []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(content) < 2 || len(content)%2 != 0:
		return content
	case content[0] == 0xff && content[1] == 0xfe, content[0] != 0 && content[1] == 0:
		order = binary.LittleEndian
	case content[0] == 0xfe && content[1] == 0xff, content[0] == 0 && content[1] != 0:
		order = binary.BigEndian
	default:
		return content
	}
	letters := make([]uint16, len(content)/2)
	for i := range letters {
		letters[i] = order.Uint16(content[2*i:])
	}
	return []byte(string(utf16.Decode(letters)))
}

// Mistake is an invalid entry in the file.
type Mistake struct {
	File string
	// Line and Column count from 1.
	Line, Column int
	// Text says what is wrong, and what to write instead.
	Text string
}

// Error returns the position, followed by Text.
func (m Mistake) Error() string {
	return fmt.Sprintf("%s, line %d, column %d: %s", m.File, m.Line, m.Column, m.Text)
}

// Mistakes lists the mistakes of a file, in file order.
type Mistakes []Mistake

// most limits the mistakes that are reported at a time.
const most = 50

// Error has a line for each mistake.
func (m Mistakes) Error() string {
	var lines []string
	for _, one := range m {
		lines = append(lines, one.Error())
	}
	if len(m) >= most {
		lines = append(lines, "The rest of the file was not read.")
	}
	return strings.Join(lines, "\n")
}

func (r *reader) wrong(at *yaml.Node, format string, args ...any) {
	r.mistakes = append(r.mistakes, Mistake{r.file, at.Line, max(at.Column-r.tabbed[at.Line], 1), fmt.Sprintf(format, args...)})
}

// sorted are the mistakes in the order of the file, each once: what an alias repeats is wrong in one place.
func (m Mistakes) sorted() Mistakes {
	slices.SortStableFunc(m, func(a, b Mistake) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return slices.Compact(m)
}

// quoted are words as they are to be written: "`a`, `b` or `c`".
func quoted(words []string) string {
	all := make([]string, len(words))
	for i, word := range words {
		all[i] = "`" + word + "`"
	}
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " or " + all[len(all)-1]
}

// short truncates user text to one short line.
func short(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if letters := []rune(text); len(letters) > 40 {
		return string(letters[:40]) + "…"
	}
	return text
}
