package compare

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// effect is a payment or refund, merged from all its rows.
type effect struct {
	object string
	kind   payments.Kind
	state  payments.State
	rows   []*row // those by which it was found
}

// effects groups rows by object, and merges in the states of other rows about those objects.
func (e *Export) effects(rows []*row) []effect {
	all := make([]effect, len(rows))
	for i, one := range rows {
		all[i] = effect{object: e.objectOf(one), kind: one.kind, state: one.state, rows: []*row{one}}
	}
	all = joined(all)
	for i := range all {
		one := &all[i]
		declined := slices.ContainsFunc(one.rows, func(its *row) bool { return its.state == payments.Declined })
		if one.kind == payments.Any && one.object != "" && one.state == payments.Done && declined {
			one.state = payments.Unclear // it may have failed first, or last
		}
		// Rows that follow a declined attempt belong to another attempt.
		if one.rows[0].linked() && one.state != payments.Declined {
			one.state = max(one.state, e.stateOf(one.object))
		}
	}
	return all
}

// stateOf returns the greatest state in the rows of an object. It remembers that of one with many rows, which each of
// them may ask for.
func (e *Export) stateOf(object string) payments.State {
	const many = 16
	state, remembered := e.states[object]
	if remembered {
		return state
	}
	rows := 0
	for one := range e.find(byObject, object) {
		state, rows = max(state, one.state), rows+1
	}
	if rows > many {
		e.states[object] = state
	}
	return state
}

// joined merges the effects of each object, and sorts them by ID.
func joined(all []effect) []effect {
	slices.SortFunc(all, func(a, b effect) int { return cmp.Or(cmp.Compare(a.object, b.object), cmp.Compare(a.kind, b.kind)) })
	once := all[:0]
	for _, one := range all {
		if last := len(once) - 1; last >= 0 && once[last].object == one.object && once[last].kind == one.kind {
			once[last].state, once[last].rows = max(once[last].state, one.state), append(once[last].rows, one.rows...)
		} else {
			once = append(once, one)
		}
	}
	return once
}

// rowsOf returns the rows of a key or reference, and notes that they are ours.
func (e *Export) rowsOf(name string) (rows []*row) {
	for one := range e.find(byName, payments.Name(name)) {
		one.marks |= known
		rows = append(rows, one)
	}
	return rows
}

// refundsOf returns the refunds of a payment.
func (e *Export) refundsOf(payment effect) []effect {
	if payment.kind != payments.Payment {
		return nil
	}
	return e.effects(slices.Collect(e.find(byPayment, payment.object)))
}

// stands reports whether the effect has moved money, or still may.
func (f effect) stands() bool {
	return f.state != payments.Declined && f.state != payments.Cancelled && f.state != payments.Reversed
}

// isWanted reports whether a call of ours has caused the refund of a row, or undone its payment.
func (e *Export) isWanted(one *row) bool {
	if one.linked() {
		for other := range e.find(byObject, e.objectOf(one)) {
			if other.marks&wanted != 0 {
				return true
			}
		}
	}
	return one.marks&wanted != 0
}

// count returns the number of payments among one call's effects. In formats that do not link them, one payment can
// have objects of several kinds, such as Stripe's pi_1 and ch_1, but never two of one kind.
func count(effects []effect) (most int) {
	if len(effects) < 2 {
		return len(effects)
	}
	kinds := make(map[string]int)
	for _, one := range effects {
		kind, _, has := strings.Cut(one.object, "_")
		switch {
		case !has || strings.ContainsAny(kind, "0123456789"):
			kind = ""
		case kind == "py": // a charge of Stripe's that is not by card
			kind = "ch"
		}
		kinds[kind]++
		most = max(most, kinds[kind])
	}
	return most
}
