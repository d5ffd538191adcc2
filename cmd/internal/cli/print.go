package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/internal/triage"
)

// Page is where a command prints: JSON for programs, lines and tables for people.
type Page struct {
	Out, errOut io.Writer
	JSON        bool
	// of collects the output when several databases are queried.
	of *Answer
}

// JSONFlag adds --json.
func JSONFlag(command *cobra.Command) {
	command.Flags().Bool("json", false, "print JSON")
}

// PageOf returns the page of a command.
func PageOf(command *cobra.Command) Page {
	asJSON, _ := command.Flags().GetBool("json")
	return Page{Out: command.OutOrStdout(), errOut: command.ErrOrStderr(), JSON: asJSON, of: answerOf(command)}
}

// Print prints value under --json, and else the parts: a string is a line, a [Table] a table.
// Lists in value should not be nil, so that they are [] and not null.
func (p Page) Print(value any, parts ...any) error {
	if p.of != nil {
		return p.of.keep(value, parts)
	}
	if p.JSON {
		line, err := JSON(value)
		if err == nil {
			_, err = p.Out.Write(append(line, '\n'))
		}
		return err
	}
	var text strings.Builder
	for _, part := range parts {
		if rows, ok := part.(Table); ok {
			text.WriteString(rows.String())
			continue
		}
		text.WriteString(Printable(fmt.Sprint(part)) + "\n")
	}
	_, err := io.WriteString(p.Out, text.String())
	return err
}

// Note prints a progress message or hint to standard error.
func (p Page) Note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if p.of != nil {
		text = p.of.label(text)
	}
	for line := range strings.Lines(text) {
		fmt.Fprintln(p.errOut, strings.TrimRight(Printable(line), " "))
	}
}

// Table is rows of cells, the head first.
type Table [][]any

// String lays the table out, each column as wide as its widest cell. A table without rows is "none". The last
// cell of a row that is too short may be longer than its column.
func (t Table) String() string {
	if len(t) < 2 {
		return "none\n"
	}
	cells, widths := make([][]string, len(t)), make([]int, len(t[0]))
	for i, row := range t {
		for j, cell := range row {
			text := Printable(fmt.Sprint(cell))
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

// Printable replaces unprintable characters, so that untrusted text such as an error cannot control the terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

// Instant is a time as it is printed: RFC 3339 in UTC, to the second for people. Zero is "-", and
// null in JSON.
type Instant time.Time

func (i Instant) String() string {
	if time.Time(i).IsZero() {
		return "-"
	}
	return time.Time(i).UTC().Format(time.RFC3339)
}

// MarshalJSON gives the time in full.
func (i Instant) MarshalJSON() ([]byte, error) {
	if time.Time(i).IsZero() {
		return []byte("null"), nil
	}
	return time.Time(i).UTC().MarshalJSON()
}

// Age is a length of time as it is printed: 3m12s for people, zero is "-"; seconds in JSON, so the
// field's name should end in _seconds.
type Age time.Duration

func (a Age) String() string { return triage.Age(time.Duration(a)) }

// MarshalJSON gives seconds.
func (a Age) MarshalJSON() ([]byte, error) {
	return json.Marshal(time.Duration(a).Seconds())
}

// Size is a number of bytes as it is printed: 1.5 MiB for people.
type Size int64

func (s Size) String() string {
	if s < 1024 {
		return fmt.Sprintf("%d B", int64(s))
	}
	amount, unit := float64(s)/1024, 0
	for amount >= 1024 && unit < len("KMGT")-1 {
		amount, unit = amount/1024, unit+1
	}
	return fmt.Sprintf("%.1f %ciB", amount, "KMGT"[unit])
}

// UnmarshalJSON reads what MarshalJSON gives.
func (i *Instant) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, (*time.Time)(i))
}

// UnmarshalJSON reads what MarshalJSON gives.
func (a *Age) UnmarshalJSON(text []byte) error {
	var seconds float64
	err := json.Unmarshal(text, &seconds)
	*a = Age(seconds * float64(time.Second))
	return err
}

// OrDash replaces the zero value with "-", so that no cell is empty.
func OrDash[T comparable](value T) any {
	var nothing T
	if value == nothing {
		return "-"
	}
	return value
}

// Since returns the time from then to now, or zero if then is zero.
func Since(now, then time.Time) Age {
	if then.IsZero() {
		return 0
	}
	return Age(now.Sub(then))
}

// Rate is a number per second. As a nil pointer it is unknown, and printed as "-".
type Rate float64

func (r *Rate) String() string {
	if r == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f", float64(*r))
}

// IsTerminal reports whether stream is a terminal. It excludes /dev/null, which is also a character device.
func IsTerminal(stream any) bool {
	file, is := stream.(*os.File)
	if !is || os.Getenv("TERM") == "dumb" {
		return false
	}
	about, err := file.Stat()
	nowhere, missing := os.Stat(os.DevNull)
	return err == nil && about.Mode()&os.ModeCharDevice != 0 && (missing != nil || !os.SameFile(about, nowhere))
}

// Counted is [plural.Counted].
func Counted[N int | int64](number N, noun string) string { return plural.Counted(number, noun) }

// Agreeing is [plural.Agreeing].
func Agreeing[N int | int64](number N, one, several string) string {
	return plural.Agreeing(number, one, several)
}
