package statement

import (
	"cmp"
	"hash/crc32"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// amountIn reads the amount of a table's row, in major units.
func (r *reader) amountIn(c cells, at money, as payments.Role) payments.Amount {
	return r.amountOf(as, c.at(at.amount), r.codeIn(c, at))
}

func (r *reader) codeIn(c cells, at money) string { return cmp.Or(c.at(at.currency), r.named.Code) }

// amountOf reads an amount in major units from a table, and notes its decimal mark.
func (r *reader) amountOf(as payments.Role, text, code string) payments.Amount {
	if as == 0 || text == "" {
		return payments.Amount{}
	}
	n, ok := numberOf(text)
	a := payments.NewAmount(as, n.value, cmp.Or(code, n.code), ok && n.fits(code))
	switch {
	case !ok:
	case n.ambiguous:
		a.Mark = n.mark
	case n.mark == '.':
		r.Notation.Point = true
	case n.mark == ',':
		r.Notation.Comma = true
	}
	return a
}

// minorAmountOf reads a whole number of units of 10^-exponent.
func minorAmountOf(as payments.Role, text, code string, exponent int) payments.Amount {
	if as == 0 || text == "" {
		return payments.Amount{}
	}
	n, ok := numberOf(text)
	places := -payments.Decimals
	if n.ambiguous {
		places += 3
	}
	units, whole := payments.Shifted(n.value, places)
	value, fits := payments.Shifted(units, payments.Decimals-exponent)
	return payments.NewAmount(as, value, code, ok && whole && fits && n.fits(code))
}

// bankAmountOf reads an amount whose only separator is the decimal mark.
func bankAmountOf(text, code string) payments.Amount {
	if text == "" {
		return payments.Amount{}
	}
	whole, fraction, _ := strings.Cut(strings.Replace(strings.TrimLeft(text, "+-"), ",", ".", 1), ".")
	value, ok := scaled(whole, fraction)
	return payments.NewAmount(payments.Entire, value, code, ok && whole+fraction != "")
}

// ordered returns the amount that the payer has ordered, if the bank gives it. One in the booked currency is trusted only
// as far as charges explain the difference.
func ordered(instructed, booked payments.Amount, charged bool) payments.Amount {
	booked = booked.Doubted(payments.DoubtConverted, true).Doubted(payments.DoubtRough, charged)
	switch {
	case instructed.Role == 0:
		return booked
	case instructed.Currency == booked.Currency && instructed.Value != booked.Value && !charged:
		return booked.Doubted(payments.DoubtRough, true)
	}
	return instructed
}

// ofPart names the part that the amount belongs to, and the date of its row.
func ofPart(a payments.Amount, id, date string) payments.Amount {
	if a.Role != 0 {
		a.Part, a.At = crc32.ChecksumIEEE([]byte(fold(id))), crc32.ChecksumIEEE([]byte(date))
	}
	return a
}

// roleIn returns the role of an amount that is all of an object in this state.
func roleIn(state payments.State) payments.Role {
	switch state {
	case payments.Authorized:
		return payments.Reserved
	case payments.Unsaid, payments.Done, payments.Refunded:
		return payments.Entire
	}
	return 0
}
