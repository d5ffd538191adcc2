package statement

import (
	"cmp"
	"hash/crc32"
	"strings"

	"github.com/oncebox/oncebox/internal/money/currency"
)

// Decimals is the number of decimals that all amounts are held with. It is the same for each currency, since a provider
// may report more decimals than ISO 4217 has, as Adyen does for CLP.
const Decimals = currency.MaxExponent

// Amount is what a row says of the money of its object, before fees and without a sign. [Summary.Total] interprets the
// amounts of an object together. The zero Amount says nothing.
type Amount struct {
	value int64
	// before is what a running amount was before its row, if the row says so.
	before int64
	// part is a checksum of the id of a capture or refund, and at one of the row's date.
	part, at uint32
	currency [3]byte
	role     role
	doubts   doubts
	// mark is a separator that was taken for the decimal mark, but may be that of thousands.
	mark byte
}

// role is how an amount relates to the others of its object.
type role uint8

const (
	reserved  role = iota + 1 // it is authorized; counts only if nothing was taken
	entire                    // it is all of the object's money
	running                   // it is all that was taken so far
	partSent                  // it is a part that was sent for settlement
	partPaid                  // it is a part that was settled
	partLost                  // it is a part that has failed after it was sent
	givenBack                 // it is the uncaptured rest of an amount that is listed in full
)

// doubts are what may be wrong with an amount.
type doubts uint8

const (
	unreadable doubts = 1 << iota
	converted         // it is in the account's currency, which need not be the payment's
	rough             // it may be net of charges, or in another unit
	unitless          // it has no decimal mark, and may be in minor units
	plus              // it has no sign, in a table whose signs may tell payments from refunds
	minus             // it has one there
)

// amountIn reads the amount of a table's row, in major units.
func (r *reader) amountIn(c cells, at money, as role) Amount {
	return r.amountOf(as, c.at(at.amount), r.codeIn(c, at))
}

func (r *reader) codeIn(c cells, at money) string { return cmp.Or(c.at(at.currency), r.named.Code) }

// amountOf reads an amount in major units from a table, and notes its decimal mark.
func (r *reader) amountOf(as role, text, code string) Amount {
	if as == 0 || text == "" {
		return Amount{}
	}
	n, ok := numberOf(text)
	a := newAmount(as, n.value, cmp.Or(code, n.code), ok && n.fits(code))
	switch {
	case !ok:
	case n.ambiguous:
		a.mark = n.mark
	case n.mark == '.':
		r.notation.point = true
	case n.mark == ',':
		r.notation.comma = true
	}
	return a
}

// minorAmountOf reads a whole number of units of 10^-exponent.
func minorAmountOf(as role, text, code string, exponent int) Amount {
	if as == 0 || text == "" {
		return Amount{}
	}
	n, ok := numberOf(text)
	places := -Decimals
	if n.ambiguous {
		places += 3
	}
	units, whole := shifted(n.value, places)
	value, fits := shifted(units, Decimals-exponent)
	return newAmount(as, value, code, ok && whole && fits && n.fits(code))
}

// bankAmountOf reads an amount whose only separator is the decimal mark.
func bankAmountOf(text, code string) Amount {
	if text == "" {
		return Amount{}
	}
	whole, fraction, _ := strings.Cut(strings.Replace(strings.TrimLeft(text, "+-"), ",", ".", 1), ".")
	value, ok := scaled(whole, fraction)
	return newAmount(entire, value, code, ok && whole+fraction != "")
}

// ordered returns the amount that the payer has ordered, if the bank gives it. One in the booked currency is trusted only
// as far as charges explain the difference.
func ordered(instructed, booked Amount, charged bool) Amount {
	booked = booked.doubted(converted, true).doubted(rough, charged)
	switch {
	case instructed.role == 0:
		return booked
	case instructed.currency == booked.currency && instructed.value != booked.value && !charged:
		return booked.doubted(rough, true)
	}
	return instructed
}

func newAmount(as role, value int64, code string, readable bool) Amount {
	a := Amount{role: as, value: value}
	copy(a.currency[:], currency.Code(code))
	return a.doubted(unreadable, !readable)
}

// doubted adds a doubt to an amount that says something.
func (a Amount) doubted(doubt doubts, when bool) Amount {
	if when && a.role != 0 {
		a.doubts |= doubt
	}
	return a
}

// ofPart names the part that the amount belongs to, and the date of its row.
func (a Amount) ofPart(id, date string) Amount {
	if a.role != 0 {
		a.part, a.at = crc32.ChecksumIEEE([]byte(fold(id))), crc32.ChecksumIEEE([]byte(date))
	}
	return a
}

func (a Amount) code() string { return strings.TrimRight(string(a.currency[:]), "\x00") }

// roleIn returns the role of an amount that is all of an object in this state.
func roleIn(state State) role {
	switch state {
	case Authorized:
		return reserved
	case Unsaid, Done, Refunded:
		return entire
	}
	return 0
}

// notation is what a file shows of how it writes amounts.
type notation struct {
	// point and comma are set if some amount has that decimal mark for certain.
	point, comma bool
	// international is set for JSON, and for a table that is separated by commas.
	international bool
	// json has no separators of thousands.
	json bool
}

// valueOf settles what a row alone could not.
func (n notation) valueOf(a Amount) (int64, Obstacle) {
	exponent := currency.Exponent(a.code())
	_, wholeMinor := shifted(a.value, exponent-Decimals)
	switch {
	case a.doubts&unreadable != 0:
		return 0, Unreadable
	case a.code() == "":
		return 0, NoCurrency
	case a.doubts&unitless != 0 && exponent > 0 && !n.point && !n.comma:
		return 0, NoUnit
	case a.mark == 0, n.json && a.mark == '.':
		return a.value, ""
	case n.point != n.comma:
		if n.point == (a.mark == '.') {
			return a.value, ""
		}
	case exponent >= 3 && a.mark == '.' && n.international:
		return a.value, ""
	case wholeMinor && (exponent > 0 || a.mark == '.'):
		return 0, NoMark
	}
	return a.value * 1000, "" // below 1000 before, so it fits
}
