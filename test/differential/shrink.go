package main

import (
	"slices"
	"strings"
)

// shrink returns a program that is still wrong, and from which no single part, message or mark can be taken away.
func shrink(p program, wrong func(program) bool) program {
	tried := map[string]bool{}
	for shrunk := true; shrunk; {
		shrunk = false
		for _, smaller := range []func(program) []program{withFewerOptions, withFewerLines, withFewerOrders, withSimplerLines, withFewerMarks} {
			for i, candidates := 0, smaller(p); i < len(candidates); i++ {
				next := candidates[i]
				if text := next.String(); !tried[text] && next.valid() {
					if tried[text] = true; wrong(next) {
						p, candidates, shrunk = next, smaller(next), true
						i-- // the next candidate has taken its place
					}
				}
			}
		}
	}
	return p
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
