package main

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig"
)

// allOptions is in the order in which options are applied.
var allOptions = slices.Concat(forms, options, schemas, faults)

// draw returns the program of a seed.
func draw(seed uint64) program {
	random := rand.New(rand.NewPCG(seed, 0))
	p := program{orders: drawOrders(random)}
	p.add(func(p *program) { p.options = append(p.options, rig.Pick(random, forms, (*option).likelihood)) })
	var avoided trait
	if random.IntN(2) == 0 { // else nearly every handler would have a reason to end its batch
		avoided = leavesState
	}
	drawOptions := func(table []*option) {
		for _, i := range random.Perm(len(table)) {
			if one := table[i]; random.IntN(100) < one.percent && one.has&avoided == 0 && !p.uses(one.name) {
				p.add(func(p *program) { p.options = append(p.options, one) })
			}
		}
	}
	for length := 1 + random.IntN(5); len(p.lines) < length; {
		if one := drawLine(random); one.step.has&avoided == 0 {
			p.add(func(p *program) { p.lines = append(p.lines, one) })
		}
	}
	if random.IntN(4) > 0 { // a row shows what the steps before it have left
		p.lines = append(p.lines, line{step: named(steps, []string{"insert", "queue"}[random.IntN(2)])})
	}
	drawOptions(slices.Concat(options, schemas, faults))
	slices.SortFunc(p.options, func(a, b *option) int { return slices.Index(allOptions, a) - slices.Index(allOptions, b) })
	return p
}

// add makes a change and adds the options that it needs, unless the result is not valid.
func (p *program) add(change func(p *program)) {
	next := p.clone()
	change(&next)
	for parts := next.parts(); len(parts) > 0; parts = parts[1:] {
		for name := range strings.FieldsSeq(parts[0].needs) {
			if needed := named(allOptions, name); !next.uses(name) {
				next.options, parts = append(next.options, needed), append(parts, needed.part)
			}
		}
	}
	if next.valid() {
		*p = next
	}
}

func drawLine(random *rand.Rand) line {
	one := line{step: rig.Pick(random, steps, func(s *step) int { return s.weight })}
	if one.step.rarely || random.IntN(5) < 2 {
		one.only = string(conditions[random.IntN(len(conditions))])
	}
	for one.step.has&ends == 0 && len(one.around) < 2 && random.IntN(3) == 0 {
		around := rig.Pick(random, wrappers, func(w *wrapper) int { return w.weight })
		if around.takes&^one.step.has == 0 {
			one.around = append(one.around, around)
		}
	}
	return one
}

func drawOrders(random *rand.Rand) (all []order) {
	some := func(marks string, percent int) (drawn string) {
		for _, mark := range marks {
			if random.IntN(100) < percent {
				drawn += string(mark)
			}
		}
		return drawn
	}
	for number := range 3 + random.IntN(5) {
		all = append(all, order{number + 1, some(conditions, 25) + some(otherKind, 30) + some(strikes, 20) + some(capital+unwanted, 10)})
	}
	for range random.IntN(4) {
		first := random.IntN(len(all))
		again := all[first]
		if change := []string{"", "", reuses, otherKind, capital, foreign}[random.IntN(6)]; again.has(change) {
			again.marks = strings.Replace(again.marks, change, "", 1)
		} else {
			again.marks += change
		}
		all = slices.Insert(all, first+1+random.IntN(len(all)-first), again)
	}
	return all
}
