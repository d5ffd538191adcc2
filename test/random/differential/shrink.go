package main

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig"
)

// shrink returns a program that is still wrong, and from which no single part, message or mark can be taken away.
func shrink(p program, wrong func(program) bool) program {
	return rig.Shrink(p, func(next program) bool { return next.valid() && wrong(next) },
		withFewerOptions, withFewerLines, withFewerOrders, withSimplerLines, withFewerMarks)
}

func (p program) changed(change func(p *program)) program {
	p = p.clone()
	change(&p)
	return p
}

func withFewerOptions(p program) (all []program) {
	for i := range p.options {
		all = append(all, p.changed(func(p *program) { p.options = slices.Delete(p.options, i, i+1) }))
	}
	return all
}

func withFewerLines(p program) (all []program) {
	for i := range p.lines {
		all = append(all, p.changed(func(p *program) { p.lines = slices.Delete(p.lines, i, i+1) }))
	}
	return all
}

func withFewerOrders(p program) (all []program) {
	for i := range slices.Backward(p.orders) {
		all = append(all, p.changed(func(p *program) { p.orders = slices.Delete(p.orders, i, i+1) }))
	}
	return all
}

func withSimplerLines(p program) (all []program) {
	for i, one := range p.lines {
		for j := range one.around {
			all = append(all, p.changed(func(p *program) { p.lines[i].around = slices.Delete(p.lines[i].around, j, j+1) }))
		}
		if one.only != "" {
			all = append(all, p.changed(func(p *program) { p.lines[i].only = "" }))
		}
	}
	return all
}

// withFewerMarks takes a mark from all messages, or from those with one number.
func withFewerMarks(p program) (all []program) {
	without := func(mark rune, number int) {
		all = append(all, p.changed(func(p *program) {
			for i, one := range p.orders {
				if number == 0 || one.number == number {
					p.orders[i].marks = strings.ReplaceAll(one.marks, string(mark), "")
				}
			}
		}))
	}
	for _, mark := range conditions + strikes + otherKind + reuses + capital + unwanted {
		if slices.ContainsFunc(p.orders, func(one order) bool { return one.has(string(mark)) }) {
			without(mark, 0)
		}
	}
	for _, one := range p.orders {
		for _, mark := range one.marks {
			without(mark, one.number)
		}
	}
	return all
}

// contains reports whether p has every step, wrapper and option of a shrunk program, and so probably its fault.
func (p program) contains(shrunk program) bool {
	own := p.parts()
	return !slices.ContainsFunc(shrunk.parts(), func(one part) bool { return !slices.Contains(own, one) })
}
