package upgrades

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// This tree needs no other run to be judged. It may refuse any message, as long as an operator can see it. Each of the others
// has the effect that the program asks for (reading.go), and there is no other effect.

// due is a message that a consumer is to book.
type due struct {
	sent
	item
	rule string
	kept bool
}

// intent is the same for messages with one key, and so is their provider key: each new database has its own namespace.
func (d due) intent() string { return fmt.Sprint(d.Database, d.Kind, " ", d.Name) }

// passes reports whether a later message is stale after this one.
func (d due) passes(later due) bool {
	return d.Kind == shop.Changes.Name && d.Database == later.Database && d.account() == later.account() && d.version() > later.version()
}

// wrongAlone returns the first way in which the books of this tree are wrong.
func (b books) wrongAlone(program script.Story) *fault {
	for _, one := range b.leftovers {
		if one.waits() {
			return &fault{verdict: "stalled", what: one.Message + " of " + one.Consumer, why: one.Why}
		}
	}
	left := map[item]int{}
	for _, one := range b.items {
		left[one]++
	}
	var first *fault
	for _, consumer := range program {
		all, dropped := b.dueAt(consumer, program)
		first = cmp.Or(first, dropped, account(consumer, all, left))
	}
	for _, one := range slices.SortedFunc(maps.Keys(left), func(x, y item) int { return cmp.Compare(fmt.Sprint(x), fmt.Sprint(y)) }) {
		if left[one] > 0 {
			return &fault{verdict: "surplus", what: fmt.Sprintf("%s %s of %s", one.Kind, one.ID, one.Consumer), why: "the program has not asked for it, or not so often"}
		}
	}
	return first
}

// dueAt returns the messages that a consumer is to book. The fault is about one that it had to keep.
func (b books) dueAt(consumer script.Step, program script.Story) (all []due, dropped *fault) {
	pinned := make(guesses)
	for _, m := range b.sent {
		read := readingOf(consumer, program, m, pinned)
		id, cents := m.content()
		kept := slices.ContainsFunc(b.leftovers, func(one leftover) bool {
			return one.Database == m.database() &&
				(one.Consumer == consumer.Name && one.Message == m.uuid || consumer.Name == "selling" && one.Message == id+"/saga")
		})
		switch {
		case read.kind != shop.Kind{}:
			all = append(all, due{m, item{m.database(), consumer.Name, read.kind.Name, id, cents}, read.rule, kept})
		case read.rule == unhandled && !kept:
			dropped = vanished(m, consumer, read.rule)
		}
	}
	return all, dropped
}

func vanished(m sent, consumer script.Step, rule string) *fault {
	return &fault{verdict: "vanished", what: m.uuid + " of " + consumer.Name, why: "nothing is left of its message, although " + rule}
}

// account takes from left the bookings and charges that a consumer's messages explain, and returns the first that is missing.
func account(consumer script.Step, all []due, left map[item]int) (first *fault) {
	var applied []due
	booked, stale := map[string]string{}, map[string]bool{} // amounts by intent, and messages
	for _, one := range all {
		stale[one.uuid] = slices.ContainsFunc(applied, func(earlier due) bool { return earlier.passes(one) })
		if !one.kept && !one.Has("broken") && !stale[one.uuid] && booked[one.intent()] == "" && left[one.item] > 0 {
			left[one.item]--
			booked[one.intent()], applied = one.Cents, append(applied, one)
		}
	}
	for _, one := range all {
		amount := booked[one.intent()]
		isDuplicate := amount == one.Cents || amount != "" && consumer.Has("whole-event") // that has no fingerprint
		if !one.kept && !stale[one.uuid] && (!isDuplicate || one.Has("broken")) {
			first = cmp.Or(first, vanished(one.sent, consumer, one.rule))
		}
	}
	if consumer.Name != "payments" && consumer.Name != "selling" {
		return first
	}
	return cmp.Or(first, accountCharges(append(applied, slices.DeleteFunc(all, func(one due) bool { return !one.kept })...), left))
}

// accountCharges takes one charge for each provider key. What is booked must be paid, and what is kept may be.
func accountCharges(all []due, left map[item]int) (first *fault) {
	paid := map[string]string{}
	for _, one := range all {
		key, charge := one.intent(), item{0, one.Consumer, charged, one.ID, one.Cents}
		if paid[key] == "" && left[charge] > 0 {
			left[charge]--
			paid[key] = one.Cents
		}
		if !one.kept && paid[key] != one.Cents {
			first = cmp.Or(first, &fault{verdict: "vanished", what: "charge " + one.ID + " of " + one.Consumer, why: "it is booked, and not paid"})
		}
	}
	return first
}
