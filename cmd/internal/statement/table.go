package statement

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// maxTitle is how many lines may come before the one that names the columns.
const maxTitle = 50

// layout is how a format's table is read.
type layout struct {
	format string
	// references are the columns that may hold one; wanted names them, for a table without any.
	references []int
	wanted     string
	// status is a column that is filled for payments and empty for totals.
	status int
	// lags is [payments.Summary].Lags.
	lags bool
	// frames reports whether a line is a header or footer of the file. Optional.
	frames func(cells) bool
	// direction says which way the money of a row has gone. It is nil if the format's own columns tell a return from a payment.
	direction func(cells) direction
	// row reads all but key and references.
	row func(cells) (payments.Row, error)
}

// table reads a table as programs and spreadsheets save it.
func (r *reader) table() error {
	h, separator, form, err := r.findHead()
	if err != nil && r.recoded {
		return fmt.Errorf("%w; the file is not in UTF-8, and was read as Windows-1252: if it has another encoding, save it as UTF-8", err)
	}
	if err != nil {
		return err
	}
	r.Notation.International = separator == ','
	for {
		line := r.number + 1
		row, err := r.cells(separator)
		if errors.Is(err, io.EOF) {
			return r.emitUnsigned()
		}
		if err == nil {
			err = r.tableRow(h, form, row)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
	}
}

var totals = strings.Fields("total totals subtotal grandtotal sum summe gesamt gesamtsumme ergebnis totaal totale")

func (r *reader) tableRow(h *head, form *layout, row cells) error {
	first := slices.IndexFunc(row, func(cell string) bool { return strings.Trim(cell, "-=") != "" })
	if first < 0 || h.is(row) || form.frames != nil && form.frames(row) {
		return nil
	}
	noStatus := first == form.status || row.at(form.status) == ""
	switch {
	case noStatus && slices.Contains(totals, fold(row[first])) && !h.namesPayment(form, row), noStatus && len(row) < len(h.names) && strings.HasPrefix(row[0], "#"):
		return nil
	case len(row) < len(h.names) || len(row.trimmed()) > h.width:
		return fmt.Errorf("wrong number of fields, %d where the head has %d: remove the line if it is no payment, or download the file again", len(row), len(h.names))
	case h.isReordered(row):
		return errors.New("another table begins, with other columns: reconcile each by itself")
	}
	read, err := h.row(form, row)
	if err != nil {
		return err
	}
	if form.direction == nil {
		return r.emit(read)
	}
	return r.emitDirected(read, form.direction(row))
}

// findHead reads up to the header line, and detects the separator from it.
func (r *reader) findHead() (*head, byte, *layout, error) {
	for r.number <= maxTitle {
		line, err := r.line()
		if err != nil {
			break
		}
		var names cells
		var separator byte
		for _, one := range []byte(",;\t|") {
			if found, err := split(line, one, func() (string, error) { return "", io.EOF }); err == nil && len(found) > len(names) {
				names, separator = found, one
			}
		}
		h := newHead(names)
		if form := r.layoutOf(h, r.stripePayments, r.stripeBalance, r.adyenReport, r.paypalSettlement, r.paypalActivity); form != nil {
			if h.err != nil {
				return nil, 0, nil, fmt.Errorf("line %d, the head of %s, %w", r.number, form.format, h.err)
			}
			return h, separator, form, nil
		}
	}
	if r.named.Key != "" || r.named.Reference != "" {
		return nil, 0, nil, fmt.Errorf("none of its first %d lines names the column of --key-column or --reference-column: spell it as the file does", maxTitle)
	}
	return nil, 0, nil, errors.New("it is no report that is known, and its head names no column idempotency_key: " +
		"name the column by --key-column or --reference-column; a bare list of keys needs the first line idempotency_key")
}

// cells are the values of a row.
type cells []string

// at is empty for a column that is not there.
func (c cells) at(column int) string {
	if column < 0 || column >= len(c) {
		return ""
	}
	return tidy(c[column])
}

// trimmed is without the empty cells at the end.
func (c cells) trimmed() cells {
	for len(c) > 0 && c[len(c)-1] == "" {
		c = c[:len(c)-1]
	}
	return c
}

func (r *reader) cells(separator byte) (cells, error) {
	r.beginRow()
	line, err := r.line()
	if err != nil {
		return nil, err
	}
	return split(line, separator, r.line)
}

var errQuote = errors.New("a quote is not closed at the end of its cell: double the quotes inside a cell, or download the file again")

// split reads a row of RFC 4180, and asks for more lines while a quote is open. It allows spaces around
// quotes, quotes inside a bare cell, and ="…". Package csv does so only with LazyQuotes, by which one stray
// quote swallows rows unseen.
func split(line string, separator byte, more func() (string, error)) (cells, error) {
	row := make(cells, 0, min(strings.Count(line, string(separator))+1, 256))
	for goesOn := true; goesOn; {
		var cell, rest string
		inner, quoted := strings.CutPrefix(strings.TrimLeft(line, " ="), `"`)
		if quoted {
			var err error
			if cell, line, err = unquote(inner, more); err != nil {
				return nil, err
			}
		}
		rest, line, goesOn = strings.Cut(line, string(separator))
		if quoted && strings.TrimSpace(rest) != "" {
			return nil, errQuote
		}
		row = append(row, strings.TrimSpace(cell+rest))
	}
	return row, nil
}

// unquote reads up to the closing quote, and returns what follows that in its line.
func unquote(line string, more func() (string, error)) (cell, rest string, err error) {
	var before strings.Builder
	for {
		piece, rest, closed := strings.Cut(line, `"`)
		switch {
		case !closed:
			before.WriteString(piece + "\n")
			if line, err = more(); err != nil {
				return "", "", errQuote
			}
		case strings.HasPrefix(rest, `"`):
			before.WriteString(piece + `"`)
			line = rest[1:]
		default:
			return before.String() + piece, rest, nil
		}
	}
}
