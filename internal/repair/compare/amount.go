package compare

import (
	"slices"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// weighing is a call's stated amount beside the export's. It is zero if there is nothing to compare.
type weighing struct {
	stated, reported payments.Total
	agrees           bool
	// obstacle is set if the export does not tell.
	obstacle payments.Obstacle
	// parts counts the payments or refunds whose amounts make up the reported one.
	parts int
}

func (w weighing) made() bool { return w.stated != payments.Total{} }

func (w weighing) differs() bool { return w.made() && !w.agrees && w.obstacle == "" }

// weigh compares a call's amount with that of its effects. all is the calls of its record.
func (e *Export) weigh(one *call, effects []effect, all []call) weighing {
	if one.Amount.Currency == "" || one.purpose == prepares || one.purpose == cancels {
		return weighing{}
	}
	if one.purpose == refunds && e.NoRefunds && !one.Fate().Harmless() {
		return weighing{obstacle: noRefunds}
	}
	effects = slices.DeleteFunc(slices.Clone(effects), func(its effect) bool { return !one.purpose.weighs(its) })
	if len(effects) == 0 {
		return weighing{}
	}
	w := weighing{stated: payments.TotalOf(one.Amount.Minor, one.Amount.Currency)}
	var whole payments.Total
	whole, w.parts = e.totalOf(effects, one.purpose, false)
	if w.reported = whole; one.purpose == captures {
		w.reported, _ = e.totalOf(effects, one.purpose, true)
	}
	w.agrees, w.obstacle = w.reported.Is(w.stated)
	// A payment is also right if it is what the record's captures have asked for together.
	if asked, captured := capturesOf(one, all); !w.agrees && one.purpose.takes() && (one.purpose != captures && captured > 0 || captured > 1) {
		covered := asked.Currency == w.stated.Currency && (one.purpose == captures || asked.Value <= w.stated.Value)
		if equal, _ := whole.Is(asked); equal && covered {
			w.agrees, w.obstacle = true, ""
		}
	}
	// Such a file has the amount that was authorized, of which a capture may take a part.
	if w.differs() && e.NoRefunds && one.purpose == captures && w.reported.Currency == w.stated.Currency && w.reported.Value > w.stated.Value {
		w.obstacle = onlyAuthorized
	}
	if w.differs() && one.rivals > 0 && slices.ContainsFunc(one.sharers(all), func(other purpose) bool {
		return other == one.purpose || other.undoes() != one.purpose.undoes()
	}) {
		w.obstacle = payments.Several
	}
	return w
}

// weighs reports whether an effect has money that a call with this purpose has moved or reserved.
func (p purpose) weighs(one effect) bool {
	if one.kind == payments.Other || one.rows[0].kind != one.kind { // the latter is known only by its refund
		return false
	}
	return one.state == payments.Done || one.state == payments.Unsaid || one.state == payments.Refunded ||
		one.state == payments.Authorized && p != captures
}

// capturesOf returns the sum and number of the stated captures in a call's generation.
func capturesOf(one *call, all []call) (sum payments.Total, count int) {
	for _, other := range all {
		if other.purpose == captures && other.Provider == one.Provider && other.Generation == one.Generation &&
			!other.Fate().Harmless() && other.Amount.Currency != "" {
			sum, count = sum.Plus(payments.TotalOf(other.Amount.Minor, other.Amount.Currency)), count+1
		}
	}
	return sum, count
}

// capturedAgain reports whether the rows of a capture show more captures of one payment than its record has asked for.
func (e *Export) capturedAgain(one *call, all []call) bool {
	asked := 0
	for _, other := range all {
		if other.purpose == captures && !other.Fate().Harmless() {
			asked++
		}
	}
	return one.purpose == captures && slices.ContainsFunc(one.effects, func(its effect) bool {
		return payments.Captures(e.amountsOf(its)) > max(asked, 1)
	})
}

// totalOf adds up effects, and counts those with money. With share, it takes only the captures by which they were
// found.
func (e *Export) totalOf(effects []effect, of purpose, share bool) (sum payments.Total, parts int) {
	aliases := !e.Bank && count(effects) < len(effects) // such as pi_1 and ch_1 in a plain table
	for _, one := range effects {
		if of == refunds && one.kind == payments.Payment {
			return payments.Total{Obstacle: payments.NoAmount}, 0
		}
		total := e.moneyOf(one, share)
		switch {
		case aliases && parts > 0 && total != sum:
			return payments.Total{Obstacle: payments.Several}, 0
		case aliases:
			sum, parts = total, 1
		case total.Value > 0:
			sum, parts = sum.Plus(total), parts+1
		default:
			sum = sum.Plus(total)
		}
	}
	return sum, parts
}

// maxRowsOfObject bounds the rows that are added up for one payment, since each of them may belong to another record.
const maxRowsOfObject = 1000

const (
	tooManyRows    payments.Obstacle = "the export has more than 1000 rows for its payment; export a shorter time, without overlaps"
	onlyAuthorized payments.Obstacle = "the export may have the authorized amount instead of the captured one; compare the events or the balance report"
	noRefunds      payments.Obstacle = "the export has no rows for refunds, so more may have been refunded; compare the events or the balance report"
)

// amountsOf returns the amounts of the rows by which an effect was found.
func (e *Export) amountsOf(one effect) []payments.Amount {
	own := make([]payments.Amount, len(one.rows))
	for i, its := range one.rows {
		own[i] = e.amounts.of(int(its.number))
	}
	return own
}

func (e *Export) moneyOf(one effect, share bool) payments.Total {
	own := e.amountsOf(one)
	if !one.rows[0].linked() {
		return e.Total(own)
	}
	var all []payments.Amount
	for number := range e.numbers(byObject, one.object) {
		if len(all) == maxRowsOfObject {
			return payments.Total{Obstacle: tooManyRows}
		}
		all = append(all, e.amounts.of(number))
	}
	if share {
		return e.Share(own, all)
	}
	return e.Total(all)
}
