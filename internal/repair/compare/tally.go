package compare

import (
	"cmp"
	"slices"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// tally is the effects of a call in all of its generations.
type tally struct {
	effects []effect
	// paid counts those that hold money, given those that were refunded or cancelled.
	paid, given int
	// returns counts reversals that do not name their payment, as at banks: each may take one from paid.
	returns int
	// done says that the latest generation has had the effect that it was for.
	done bool
	// amount compares the amount of the latest generation.
	amount weighing
	// capturedAgain says that it has a capture too many, which no amount explains.
	capturedAgain bool
}

// tally gathers the evidence on the generations of one of a record's calls.
func (c *Comparison) tally(generations, all []call) (sum tally) {
	counted, paidBefore := make(map[string]bool), false
	for i := range generations {
		one := &generations[i]
		paidBefore = sum.paid > 0
		c.Export.gather(one, all)
		if i < len(generations)-1 { // of a former generation only money counts
			one.effects = slices.DeleteFunc(one.effects, func(its effect) bool { return its.kind == payments.Other })
		}
		var paid []effect
		for _, its := range one.effects {
			if its.object == "" && its.kind == payments.Any {
				c.Indistinct += len(its.rows) - 1
			}
			if counted[its.object] || its.kind == payments.Other {
				continue
			}
			switch its.state {
			case payments.Unsaid, payments.Authorized, payments.Done:
				paid, counted[its.object] = append(paid, its), its.object != ""
			case payments.Refunded, payments.Cancelled:
				sum.given, counted[its.object] = sum.given+1, its.object != ""
			case payments.Reversed:
				if its.kind == payments.Any {
					sum.returns++
				}
			}
		}
		if c.Export.Bank { // a bank's ids are free text, and do not name kinds
			sum.paid += len(paid)
		} else {
			sum.paid += count(paid)
		}
		sum.effects = append(sum.effects, one.effects...)
	}
	latest := &generations[len(generations)-1]
	// Beside a second payment nothing is excused: the refund may be of a part only.
	excused := sum.given == 1 && sum.paid == 0 && latest.undoneOnPurpose(all)
	for i := len(sum.effects) - len(latest.effects); i < len(sum.effects); i++ {
		one := &sum.effects[i]
		if excused && (one.state == payments.Refunded || one.state == payments.Cancelled) {
			one.state = payments.Done
		}
		sum.done = sum.done || one.state == payments.Done
	}
	if !c.IgnoreAmounts {
		sum.amount = c.Export.weigh(latest, sum.effects[len(sum.effects)-len(latest.effects):], all)
	}
	sum.capturedAgain = !sum.amount.made() && c.Export.capturedAgain(latest, all)
	if sum.amount.agrees && sum.amount.parts == sum.paid && sum.given+sum.returns+latest.rivals == 0 && !paidBefore {
		sum.paid = min(sum.paid, 1) // parts that add up are one payment
	}
	return sum
}

// has reports whether an effect is in any of the states.
func (t tally) has(states ...payments.State) bool {
	return slices.ContainsFunc(t.effects, func(one effect) bool { return slices.Contains(states, one.state) })
}

// objects returns the ids, without those of declined tries if there are others.
func (t tally) objects() []string {
	others := slices.ContainsFunc(t.effects, func(one effect) bool { return one.state != payments.Declined })
	ids := []string{}
	for _, one := range t.effects {
		if len(ids) < MaxObjects && (!others || one.state != payments.Declined) && !slices.Contains(ids, one.object) {
			ids = append(ids, cmp.Or(one.object, "?"))
		}
	}
	return ids
}
