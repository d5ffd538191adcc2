package statement

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// MaxRowBytes bounds a line, a row, an event and a transaction. Input that exceeds it is rejected. Files are read ahead, so JSON
// and XML may exceed it by some kilobytes.
const MaxRowBytes = 4 << 20

// Columns names the columns of a table, or the members of JSON objects, ignoring case and spacing. An empty field
// selects the format's default.
type Columns struct {
	// Key is the column of idempotency keys.
	Key string
	// Reference is the column of references. For Stripe events, it is a metadata field.
	Reference string
	// Object and Status are the columns of payment IDs and statuses. If either is set, the table is read as a generic
	// one, even if it has a known format.
	Object, Status string
	// Amount and Currency are the columns of gross amounts and of their ISO 4217 codes.
	Amount, Currency string
	// Unit is that of the amounts in a generic table. If it is empty they are in major units,
	// provided that one of them has decimals.
	Unit Unit
	// Code is the currency of rows that name none.
	Code string
	// OfBank means that the rows are the bookings of a bank account, where a transfer is a debit.
	OfBank bool
}

// Unit is what an amount counts.
type Unit string

// The units.
const (
	// Major units are euros, as in 12.50.
	Major Unit = "major"
	// Minor units are those of ISO 4217, such as cents.
	Minor Unit = "minor"
)

// reader holds the state of one call to [Read].
type reader struct {
	*text
	payments.Summary
	named Columns
	each  func(payments.Row) error
	// hasDebits means that a generic table has shown a debit. Until then, unsigned has its rows whose direction is unknown.
	hasDebits bool
	unsigned  []payments.Row
}

// Read calls each for every row of a statement, and stops at the first error. After an error, discard the rows
// received so far: a later row may have reversed them.
func Read(from io.Reader, named Columns, each func(payments.Row) error) (payments.Summary, error) {
	r := &reader{text: newText(from), named: named, each: each}
	err := r.read()
	if err == nil && named.Unit != "" && r.Format != plainFormat && r.Rows > 0 {
		err = fmt.Errorf("it is %s, whose unit is known: leave out --amount-unit", r.Format)
	}
	if r.source.err != nil {
		err = r.source.err
	}
	return r.Summary, err
}

var (
	beginsMT940 = regexp.MustCompile(`^\x01?\{1:|(^|\n) *:20:`)
	beginsJSON  = regexp.MustCompile(`^(\{|\[\s*([\[\]{"]|$))`)
)

// read detects the format from the first bytes, and parses the file.
func (r *reader) read() error {
	begin, _ := r.in.Peek(2048) // the source keeps its error
	begin = bytes.TrimSpace(begin)
	has := func(prefix string) bool { return bytes.HasPrefix(begin, []byte(prefix)) }
	switch bank := has("<") || beginsMT940.Match(begin); {
	case len(begin) == 0:
		return errors.New("it is empty, and an export without payments has its head at least: download it again")
	case has("PK\x03\x04"), has("\xd0\xcf\x11\xe0"), has("\x1f\x8b"):
		return errors.New("it is a spreadsheet or an archive: save it as CSV, or unpack it")
	case has("```"), has("//"), has("/*"):
		return errors.New("it begins with a code fence or a comment: remove the lines around the data")
	case has("%PDF"):
		return errors.New("it is a PDF: download the statement as CSV, camt.053 or MT940")
	case bytes.Count(begin, []byte{0}) > len(begin)/8:
		return errors.New("it is no text, or in an encoding that it does not name: save it as UTF-8")
	case bank && r.named != Columns{}:
		return errors.New("XML and MT940 have no columns: leave out the flags that describe some")
	case has("<"):
		return r.camt()
	case bank:
		return r.mt940()
	case beginsJSON.Match(begin):
		return r.json()
	}
	return r.table()
}

// rounded is a long number after a spreadsheet has saved it, as in 8.51613E+15.
var rounded = regexp.MustCompile(`^\d([.,]\d+)?[Ee]\+\d+$`)

// emit passes a row to the callback. It skips rows without a state, which are not about payments.
func (r *reader) emit(row payments.Row) error {
	switch {
	case row.State == 0:
		return nil
	case max(len(row.Object), len(row.Payment)) > payments.MaxObjectBytes:
		return fmt.Errorf("an id has more than %d bytes: name the column of ids by --object-column", payments.MaxObjectBytes)
	case rounded.MatchString(row.Object):
		return errors.New("a spreadsheet has rounded the id, so that payments can't be told apart: take the file as it was downloaded")
	}
	slices.Sort(row.References)
	row.References = slices.Compact(row.References)
	r.Rows++
	return r.each(row)
}
