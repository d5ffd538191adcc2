package payments

import (
	"cmp"
	"math"
	"slices"

	"github.com/oncebox/oncebox/internal/money/currency"
)

// Obstacle says why an amount can't be known, and what to do. It is empty if there is none.
type Obstacle string

// The obstacles.
const (
	NoAmount   Obstacle = "the export has no amount for it; export its gross amount and currency, or name them by --amount-column and --currency-column"
	NoCurrency Obstacle = "the export names no currency code; name the column by --currency-column, or give --currency"
	NoUnit     Obstacle = "no amount in the export has decimals, so 1200 may be 12.00; give --amount-unit major or minor"
	NoMark     Obstacle = "the export does not show whether 1,250 or 1.250 has decimals or thousands; take the file as it was downloaded"
	Unreadable Obstacle = "the export's amount is no exact number, or names another currency than its column or --currency; take the file as it was downloaded"
	Converted  Obstacle = "the export has only the amount in the account's currency; export the original amount and currency too"
	Rough      Obstacle = "the export's amount differs, but may be net of charges or in another unit; export the original gross amount"
	Several    Obstacle = "the export has several amounts that may be its own; give each call its own step, and each payment its id"
)

// Total is the money of a payment or refund, or of several.
type Total struct {
	// Value is in units of 10^-[Decimals] of Currency.
	Value    int64
	Currency string
	// Obstacle is set if the total is not known.
	Obstacle Obstacle
	doubts   Doubts
}

// TotalOf converts an amount in the minor units of ISO 4217, which is not negative.
func TotalOf(minor int64, code string) Total {
	value, fits := Shifted(minor, Decimals-currency.Exponent(code))
	if !fits {
		value = math.MaxInt64 // more than any that is read
	}
	return Total{Value: value, Currency: code}
}

// String returns the total in major units, as in "12.50 EUR", or "" if it is not known.
func (t Total) String() string {
	if t.Obstacle != "" || t.Currency == "" {
		return ""
	}
	return currency.Format(t.Value, Decimals, t.Currency)
}

// Plus adds a total of the same currency. The zero Total adds nothing.
func (t Total) Plus(other Total) Total {
	switch {
	case t == Total{}:
		return other
	case other == Total{}:
		return t
	case t.Obstacle != "" || other.Obstacle != "":
		return Total{Obstacle: cmp.Or(t.Obstacle, other.Obstacle)}
	case t.Currency != other.Currency:
		return Total{Obstacle: Several}
	case t.Value > math.MaxInt64-other.Value:
		return Total{Obstacle: Unreadable}
	}
	return Total{Value: t.Value + other.Value, Currency: t.Currency, doubts: t.doubts | other.doubts}
}

// Is reports whether the total is the stated one, or else why that can't be known.
func (t Total) Is(stated Total) (bool, Obstacle) {
	switch same := t.Currency == stated.Currency; {
	case t.Obstacle != "":
		return false, t.Obstacle
	case t.doubts&(DoubtPlus|DoubtMinus) == DoubtPlus|DoubtMinus:
		return false, Several
	case t.Value == stated.Value: // no conversion leaves the number as it is
		return same, ""
	case !same && t.doubts&DoubtConverted != 0:
		return false, Converted
	case same && t.doubts&DoubtRough != 0:
		return false, Rough
	}
	return false, ""
}

// Total returns the money of one object, given the amounts of its rows in any order. Rows that are there twice count
// once, and captures add up.
func (s Summary) Total(amounts []Amount) Total {
	amounts = best(amounts)
	if len(amounts) == 0 {
		return Total{Obstacle: NoAmount}
	}
	total := Total{Currency: amounts[0].code()}
	var bound int64
	for i := range amounts {
		one := &amounts[i]
		value, obstacle := s.Notation.valueOf(*one)
		switch {
		case obstacle != "":
		case one.code() != total.Currency:
			obstacle = Several
		case value > math.MaxInt64-bound:
			obstacle = Unreadable
		}
		if obstacle != "" {
			return Total{Obstacle: obstacle}
		}
		bound, total.doubts = bound+value, total.doubts|one.Doubts&(DoubtConverted|DoubtRough|DoubtPlus|DoubtMinus)
		*one = Amount{Value: value, Part: one.Part, At: one.At, Role: one.Role}
	}
	total.Value, total.Obstacle = sum(distinct(amounts))
	return total
}

// Share returns the money of the captures that some of an object's rows are about. all has the amounts of all its rows.
func (s Summary) Share(own, all []Amount) Total {
	parts := make(map[uint32]bool)
	for _, one := range own {
		if one.Role >= PartSent {
			parts[one.Part] = true
		}
	}
	rows := slices.Clone(own)
	for _, one := range all {
		if one.Role == Entire || one.Role == GivenBack || one.Role >= PartSent && one.Part != 0 && parts[one.Part] {
			rows = append(rows, one)
		}
	}
	share, before := s.Total(rows), int64(0)
	for _, one := range all {
		if one.Role == Running && one.Value < share.Value {
			before = max(before, one.Value)
		}
		if one.Role == Running && one.Value == share.Value && one.Before < one.Value {
			before = max(before, one.Before)
		}
	}
	share.Value -= before
	return share
}

// Captures counts the captures that the amounts of one payment show, without those that have failed.
func Captures(amounts []Amount) int {
	parts, totals := make(map[uint32]bool), make(map[int64]bool)
	for _, one := range amounts {
		switch {
		case one.Role == Running && one.Value > 0:
			totals[one.Value] = true
		case (one.Role == PartSent || one.Role == PartPaid) && one.Part != 0:
			parts[one.Part] = true
		}
	}
	for _, one := range amounts {
		if one.Role == PartLost {
			delete(parts, one.Part)
		}
	}
	return max(len(parts), len(totals))
}

// best returns a copy of the amounts that say most: what was taken before what was reserved, exact before rough.
func best(amounts []Amount) []Amount {
	rank := func(a Amount) int {
		switch {
		case a.Role == 0:
			return 0
		case a.Role == Reserved:
			return 1
		case a.Doubts&DoubtRough != 0:
			return 2
		}
		return 3
	}
	highest := 1
	for _, one := range amounts {
		highest = max(highest, rank(one))
	}
	return slices.DeleteFunc(slices.Clone(amounts), func(one Amount) bool { return rank(one) != highest })
}

// distinct sorts amounts by their part, and drops those that are there twice.
func distinct(amounts []Amount) []Amount {
	slices.SortFunc(amounts, func(a, b Amount) int {
		return cmp.Or(cmp.Compare(a.Part, b.Part), cmp.Compare(a.Role, b.Role), cmp.Compare(a.At, b.At), cmp.Compare(a.Value, b.Value))
	})
	return slices.Compact(amounts)
}

// sum adds up distinct amounts. A part appears when it is sent and again when it is paid, and may fail in between.
func sum(amounts []Amount) (total int64, obstacle Obstacle) {
	var sums, greatest [GivenBack + 1]int64 // of one part, by role
	for i, one := range amounts {
		if one.Role <= Entire && len(amounts) > 1 {
			return 0, Several
		}
		sums[one.Role], greatest[one.Role] = sums[one.Role]+one.Value, max(greatest[one.Role], one.Value)
		if i+1 == len(amounts) || amounts[i+1].Part != one.Part {
			total += max(sums[Reserved], sums[Entire], greatest[Running], greatest[PartSent], greatest[PartPaid],
				sums[PartSent]-sums[PartLost], sums[PartPaid]-sums[PartLost]) - sums[GivenBack]
			clear(sums[:])
			clear(greatest[:])
		}
	}
	if total < 0 || !slices.ContainsFunc(amounts, func(one Amount) bool { return one.Role < PartLost }) {
		return 0, NoAmount
	}
	return total, ""
}
