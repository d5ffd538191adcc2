package payments

import (
	"math"
	"strings"

	"github.com/oncebox/oncebox/internal/money/currency"
)

// Decimals is the number of decimals that all amounts are held with. It is the same for each currency, since a provider
// may report more decimals than ISO 4217 has, as Adyen does for CLP.
const Decimals = currency.MaxExponent

// Amount is what a row says of the money of its object, before fees and without a sign. [Summary.Total] interprets the
// amounts of an object together. The zero Amount says nothing.
type Amount struct {
	// Value is in units of 10^-[Decimals].
	Value int64
	// Before is what a running amount was before its row, if the row says so.
	Before int64
	// Part is a checksum of the id of a capture or refund, and At one of the row's date.
	Part, At uint32
	Currency [3]byte
	Role     Role
	Doubts   Doubts
	// Mark is a separator that was taken for the decimal mark, but may be that of thousands.
	Mark byte
}

// Role is how an amount relates to the others of its object.
type Role uint8

// The roles.
const (
	Reserved  Role = iota + 1 // it is authorized; counts only if nothing was taken
	Entire                    // it is all of the object's money
	Running                   // it is all that was taken so far
	PartSent                  // it is a part that was sent for settlement
	PartPaid                  // it is a part that was settled
	PartLost                  // it is a part that has failed after it was sent
	GivenBack                 // it is the uncaptured rest of an amount that is listed in full
)

// Doubts are what may be wrong with an amount.
type Doubts uint8

// The doubts.
const (
	DoubtUnreadable Doubts = 1 << iota
	DoubtConverted         // it is in the account's currency, which need not be the payment's
	DoubtRough             // it may be net of charges, or in another unit
	DoubtUnitless          // it has no decimal mark, and may be in minor units
	DoubtPlus              // it has no sign, in a table whose signs may tell payments from refunds
	DoubtMinus             // it has one there
)

// NewAmount takes a value in units of 10^-[Decimals], and an ISO 4217 code.
func NewAmount(as Role, value int64, code string, readable bool) Amount {
	a := Amount{Role: as, Value: value}
	copy(a.Currency[:], currency.Code(code))
	return a.Doubted(DoubtUnreadable, !readable)
}

// Doubted adds a doubt to an amount that says something.
func (a Amount) Doubted(doubt Doubts, when bool) Amount {
	if when && a.Role != 0 {
		a.Doubts |= doubt
	}
	return a
}

func (a Amount) code() string { return strings.TrimRight(string(a.Currency[:]), "\x00") }

// Notation is what a file shows of how it writes amounts.
type Notation struct {
	// Point and Comma are set if some amount has that decimal mark for certain.
	Point, Comma bool
	// International is set for JSON, and for a table that is separated by commas.
	International bool
	// JSON has no separators of thousands.
	JSON bool
}

// valueOf settles what a row alone could not.
func (n Notation) valueOf(a Amount) (int64, Obstacle) {
	exponent := currency.Exponent(a.code())
	_, wholeMinor := Shifted(a.Value, exponent-Decimals)
	switch {
	case a.Doubts&DoubtUnreadable != 0:
		return 0, Unreadable
	case a.code() == "":
		return 0, NoCurrency
	case a.Doubts&DoubtUnitless != 0 && exponent > 0 && !n.Point && !n.Comma:
		return 0, NoUnit
	case a.Mark == 0, n.JSON && a.Mark == '.':
		return a.Value, ""
	case n.Point != n.Comma:
		if n.Point == (a.Mark == '.') {
			return a.Value, ""
		}
	case exponent >= 3 && a.Mark == '.' && n.International:
		return a.Value, ""
	case wholeMinor && (exponent > 0 || a.Mark == '.'):
		return 0, NoMark
	}
	return a.Value * 1000, "" // below 1000 before, so it fits
}

// Shifted returns value × 10^places. It fails if that is no int64. value must not be negative.
func Shifted(value int64, places int) (result int64, ok bool) {
	for ; places > 0 && value <= math.MaxInt64/10; places-- {
		value *= 10
	}
	for ; places < 0 && value%10 == 0; places++ {
		value /= 10
	}
	return value, places == 0
}
