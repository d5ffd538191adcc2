package erase

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair/erasure"
)

// personOf reads standard input if there are no arguments, or "-" is one of them.
func personOf(args []string, in io.Reader) (*erasure.Person, error) {
	identifiers := slices.DeleteFunc(slices.Clone(args), func(one string) bool { return one == "-" })
	if len(identifiers) < len(args) || len(args) == 0 && !cli.IsTerminal(in) {
		listed, err := readIdentifiers(in)
		if err != nil {
			return nil, err
		}
		identifiers = append(identifiers, listed...)
	}
	return erasure.NewPerson(identifiers)
}

// severalCells matches a line of a table. A comma before a space is part of a name, as in "Müller, Jürgen".
var severalCells = regexp.MustCompile(`[;\t]|,\S`)

// doubtfulLines are not plainly one identifier. A search for the whole line would miss the person, or find other people.
var doubtfulLines = []struct {
	pattern *regexp.Regexp
	what    string
}{
	{regexp.MustCompile(`\S\s+((#+|--)(\s|$)|//|#\pL{2})`), "a comment after its identifier"},
	{regexp.MustCompile(`^[-*•]\s`), "the mark of a list"},
	{regexp.MustCompile(`^\S+@\S+\s+\S+@\S`), "more than one identifier"},
	{regexp.MustCompile(`(?i)^(identifier|e-?mail|name|phone|address|(customer|user)([-_ ]?id)?)s?:?$`), "the title of a column"},
}

// readIdentifiers reads a list as editors and spreadsheets save it. It refuses a line with several cells: searching
// for that as a whole would find nothing, and pass for an erasure.
func readIdentifiers(in io.Reader) (identifiers []string, _ error) {
	const most = erasure.MaxIdentifiers * (erasure.MaxBytes + 2)
	text, err := io.ReadAll(io.LimitReader(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), most+1))
	if err != nil || len(text) > most {
		return nil, errors.Join(fmt.Errorf("standard input must have up to %d identifiers, one on each line", erasure.MaxIdentifiers), err)
	}
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n") {
		line = strings.Trim(strings.TrimSpace(line), ",;\t \ufeff")
		inner, quoted := cellOf(line)
		if !quoted && severalCells.MatchString(line) {
			return nil, fmt.Errorf("line %d has several cells: put one identifier on each line, in double quotes if it has a comma or a semicolon", i+1)
		}
		for _, doubt := range doubtfulLines {
			if !quoted && doubt.pattern.MatchString(line) {
				return nil, fmt.Errorf("line %d seems to have %s: put one identifier on each line and nothing else, or the line in double quotes if it is one", i+1, doubt.what)
			}
		}
		if strings.TrimSpace(inner) != "" {
			identifiers = append(identifiers, inner)
		}
	}
	return identifiers, nil
}

// cellOf returns the content of a line that is one cell in quotes, and any other line as it is.
func cellOf(line string) (_ string, quoted bool) {
	if inner, opens := strings.CutPrefix(line, "<"); opens && strings.HasSuffix(inner, ">") { // an address, as in a mail's header
		return inner[:len(inner)-1], true
	}
	for _, quote := range []string{`"`, `'`} {
		inner, opens := strings.CutPrefix(line, quote)
		inner, closes := strings.CutSuffix(inner, quote)
		if opens && closes && !strings.Contains(strings.ReplaceAll(inner, quote+quote, ""), quote) {
			return strings.ReplaceAll(inner, quote+quote, quote), true
		}
	}
	return line, false
}
