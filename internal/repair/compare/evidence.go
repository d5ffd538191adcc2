package compare

import (
	"slices"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/store"
)

// call is a call of a record, with what the export says of it.
type call struct {
	store.MadeCall
	nature
	// effects have their states as the call's purpose sees them.
	effects []effect
	// own is set if no other call can have caused the effects. rivals counts other calls that may each have caused
	// one.
	own    bool
	rivals int
	// indistinct is set if rows without an id may be about a second payment.
	indistinct bool
	// undoings has a row for each refund of its payments, or else for each that is refunded or cancelled.
	undoings []*row
}

func (c *call) tookEffect() bool {
	return c.Fate() == provider.Completed || c.Fate() == provider.Replayed
}

// sharers returns the purposes of the other calls that have its reference and may have moved money.
func (c *call) sharers(all []call) (found []purpose) {
	for i := range all {
		if other := &all[i]; other != c && other.Step == c.Step && other.Generation == c.Generation &&
			other.purpose != prepares && !other.Fate().Harmless() {
			found = append(found, other.purpose)
		}
	}
	return found
}

// gather finds the effects of one of a record's calls.
func (e *Export) gather(c *call, all []call) {
	keyed := e.rowsOf(c.Key)
	if e.Bank {
		keyed = append(keyed, e.rowsOf(provider.UETR(c.Key))...)
	}
	byKey, byReference := e.effects(keyed), e.effects(e.rowsOf(c.Reference))
	sharers := c.sharers(all)
	if c.purpose.undoes() && len(sharers) > 0 { // a refund need not bear the reference of its payment
		for _, one := range byReference {
			byReference = append(byReference, e.refundsOf(one)...)
		}
		byReference = joined(byReference)
	}
	rivals, kindless := 0, slices.ContainsFunc(byReference, func(one effect) bool { return one.kind == payments.Any })
	for _, other := range sharers {
		if kindless || other == c.purpose {
			rivals++
		}
	}
	c.see(byKey, true)
	c.own = slices.ContainsFunc(c.effects, func(one effect) bool { return one.kind != payments.Other })
	// A refund that carries its payment's reference need not come from this call.
	shared := rivals > 0 || c.purpose.undoes() && len(sharers) > 0
	switch {
	case c.purpose == prepares:
		c.own = true
	case c.own && shared, c.Fate().Harmless() && len(sharers) > 0:
	default:
		c.see(byReference, len(sharers) == 0)
		c.own, c.rivals = !shared, rivals
	}
	c.effects = joined(c.effects)
	c.indistinct = mayBeSeveral(c.effects)
	c.effects = essential(c.effects)
	for _, one := range c.effects {
		if c.purpose.undoes() && c.own {
			for _, its := range one.rows {
				its.marks |= wanted
			}
		}
	}
	if c.purpose.takes() && (len(c.effects) > 0 || !c.Fate().Harmless()) {
		e.noteUndoings(c, byReference)
	}
}

// see adds the effects that are evidence for the call.
func (c *call) see(effects []effect, alone bool) {
	for _, one := range effects {
		if one.state = c.purpose.sees(one, alone); one.state != 0 {
			c.effects = append(c.effects, one)
		}
	}
}

// mayBeSeveral reports whether more than one row says that money has moved, and one of those has no id.
func mayBeSeveral(effects []effect) bool {
	paid, nameless := make(map[*row]bool), false
	for _, one := range effects {
		for _, its := range one.rows {
			if one.kind != payments.Other && one.kind == effects[0].kind && (its.state == payments.Done || its.state == payments.Unsaid) {
				paid[its], nameless = true, nameless || one.object == ""
			}
		}
	}
	return nameless && len(paid) > 1
}

// essential drops redundant effects: an invoice next to a payment, a payment next to its refund, and an effect without
// an ID next to one with an ID and at least the same state.
func essential(effects []effect) []effect {
	var money, refund bool
	var furthest payments.State
	for _, one := range effects {
		money, refund = money || one.kind != payments.Other, refund || one.kind == payments.Refund
		if one.object != "" {
			furthest = max(furthest, one.state)
		}
	}
	return slices.DeleteFunc(effects, func(one effect) bool {
		return one.kind == payments.Other && money || one.kind == payments.Payment && refund || one.object == "" && one.state <= furthest
	})
}

// noteUndoings marks the payments of a call that were refunded. A refund that bears the call's reference is one
// of its payment, whether or not it names that.
func (e *Export) noteUndoings(c *call, byReference []effect) {
	var refunds []effect
	for i := range c.effects {
		if one := &c.effects[i]; one.state >= payments.Authorized {
			its := slices.DeleteFunc(e.refundsOf(*one), func(refund effect) bool { return !refund.stands() })
			if len(its) > 0 {
				one.state, refunds = max(one.state, payments.Refunded), append(refunds, its...)
			} else if one.state == payments.Refunded || one.state == payments.Cancelled {
				c.undoings = append(c.undoings, slices.MaxFunc(one.rows, func(a, b *row) int { return int(a.state) - int(b.state) }))
			}
		}
	}
	placed := len(refunds)+len(c.undoings) > 0
	for _, one := range byReference {
		if one.kind == payments.Refund && one.stands() {
			refunds = append(refunds, one)
		}
	}
	if len(refunds) == 0 {
		return
	}
	if len(c.effects) == 0 { // the payment itself is older than the export
		c.effects = []effect{{object: refunds[0].object, kind: payments.Payment, state: payments.Refunded, rows: refunds[0].rows}}
	}
	c.undoings = nil
	for _, one := range joined(refunds) {
		c.undoings = append(c.undoings, one.rows[0])
	}
	for i := range c.effects {
		if one := &c.effects[i]; !placed && one.state == payments.Done {
			one.state = payments.Refunded
		}
	}
}

// undoneOnPurpose reports whether other calls of the record account for all that was given back.
func (c *call) undoneOnPurpose(all []call) bool {
	inStep, inRecord, onlyPayment := 0, 0, true
	for _, other := range all {
		switch {
		case other.Generation != c.Generation || other.Fate().Harmless():
		case other.purpose.undoes():
			if inRecord++; other.Step == c.Step {
				inStep++
			}
		case other.purpose == pays && c.purpose == pays && other.Step != c.Step:
			onlyPayment = false
		}
	}
	return len(c.undoings) > 0 && (len(c.undoings) <= inStep || onlyPayment && len(c.undoings) <= inRecord)
}
