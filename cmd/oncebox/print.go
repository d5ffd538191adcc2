package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/triage"
)

// page is where a command prints: JSON for programs, lines and tables for people.
type page struct {
	out, errOut io.Writer
	json        bool
	// of collects the output when several databases are queried.
	of *answer
}

func jsonFlag(command *cobra.Command) {
	command.Flags().Bool("json", false, "print JSON")
}

func pageOf(command *cobra.Command) page {
	asJSON, _ := command.Flags().GetBool("json")
	return page{out: command.OutOrStdout(), errOut: command.ErrOrStderr(), json: asJSON, of: answerOf(command)}
}

// print prints value under --json, and else the parts: a string is a line, a [table] a table.
// Lists in value should not be nil, so that they are [] and not null.
func (p page) print(value any, parts ...any) error {
	if p.of != nil {
		return p.of.keep(value, parts)
	}
	if p.json {
		encoder := json.NewEncoder(p.out)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(value)
	}
	var text strings.Builder
	for _, part := range parts {
		if rows, ok := part.(table); ok {
			text.WriteString(rows.String())
			continue
		}
		text.WriteString(printable(fmt.Sprint(part)) + "\n")
	}
	_, err := io.WriteString(p.out, text.String())
	return err
}

// note prints a progress message or hint to standard error.
func (p page) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if p.of != nil {
		text = p.of.label(text)
	}
	for line := range strings.Lines(text) {
		fmt.Fprintln(p.errOut, strings.TrimRight(printable(line), " "))
	}
}

// table is rows of cells, the head first.
type table [][]any

// String lays the table out, each column as wide as its widest cell. A table without rows is "none". The last
// cell of a row that is too short may be longer than its column.
func (t table) String() string {
	if len(t) < 2 {
		return "none\n"
	}
	cells, widths := make([][]string, len(t)), make([]int, len(t[0]))
	for i, row := range t {
		for j, cell := range row {
			text := printable(fmt.Sprint(cell))
			cells[i] = append(cells[i], text)
			if j < len(row)-1 || len(row) == len(t[0]) {
				widths[j] = max(widths[j], utf8.RuneCountInString(text))
			}
		}
	}
	var out strings.Builder
	for _, row := range cells {
		var line strings.Builder
		for j, text := range row {
			line.WriteString(text + strings.Repeat(" ", max(0, widths[j]-utf8.RuneCountInString(text))+2))
		}
		out.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	return out.String()
}

// printable replaces unprintable characters, so that untrusted text such as an error cannot control the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

// instant is a time as it is printed: RFC 3339 in UTC, to the second for people. Zero is "-", and
// null in JSON.
type instant time.Time

func (i instant) String() string {
	if time.Time(i).IsZero() {
		return "-"
	}
	return time.Time(i).UTC().Format(time.RFC3339)
}

// MarshalJSON gives the time in full.
func (i instant) MarshalJSON() ([]byte, error) {
	if time.Time(i).IsZero() {
		return []byte("null"), nil
	}
	return time.Time(i).UTC().MarshalJSON()
}

// age is a length of time as it is printed: 3m12s for people, zero is "-"; seconds in JSON, so the
// field's name should end in _seconds.
type age time.Duration

func (a age) String() string { return triage.Age(time.Duration(a)) }

// MarshalJSON gives seconds.
func (a age) MarshalJSON() ([]byte, error) {
	return json.Marshal(time.Duration(a).Seconds())
}

// size is a number of bytes as it is printed: 1.5 MiB for people.
type size int64

func (s size) String() string {
	if s < 1024 {
		return fmt.Sprintf("%d B", int64(s))
	}
	amount, unit := float64(s)/1024, 0
	for amount >= 1024 && unit < len("KMGT")-1 {
		amount, unit = amount/1024, unit+1
	}
	return fmt.Sprintf("%.1f %ciB", amount, "KMGT"[unit])
}
