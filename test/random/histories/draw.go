package main

import (
	"fmt"
	"math/rand/v2"

	"github.com/oncebox/oncebox/test/random/rig"
)

// drawing is a story that is being drawn. It does not know which deployments Run will refuse.
type drawing struct {
	random *rand.Rand
	story  story
	traits words // that the next deployment begins with
	// A life has only a few types and spellings, so that its messages meet each other.
	types, spellings words
	keyed            bool // its producers send ordering keys
	broken           int  // percent of its messages

	deployments, messages words
}

// draw returns the story of a seed.
func draw(seed uint64) story {
	d := &drawing{random: rand.New(rand.NewPCG(seed, 0))}
	d.keyed, d.broken = d.chance(35), 15*d.random.IntN(4)
	d.types = words{credited, d.among(credited, changed, frozen, creditedV2), d.among(changed, changed, frozen, frozen, creditedV2, foreign)}
	for d.chance(40) {
		d.spellings = append(d.spellings, rig.Pick(d.random, spellings, func(s spelling) int { return s.weight }).name)
	}
	if d.chance(15) {
		d.add("use", "leases")
	}
	if d.chance(3) {
		d.add("use", d.among("shards", "shards-by-address"))
	}
	for _, one := range traits {
		if d.chance(one.first) {
			d.traits = one.toggled(d.traits)
		}
	}
	d.start(d.traits)
	d.traffic()
	for range 1 + d.random.IntN(2) {
		d.incidents()
		d.rollOut()
	}
	d.incidents()
	d.add("finish", "")
	return d.story
}

func (d *drawing) chance(percent int) bool { return d.random.IntN(100) < percent }

func (d *drawing) among(choices ...string) string { return choices[d.random.IntN(len(choices))] }

func (d *drawing) maybe(percent int, word string) words {
	if d.chance(percent) {
		return words{word}
	}
	return nil
}

func (d *drawing) add(verb, name string, more ...string) {
	d.story = append(d.story, step{Verb: verb, Name: name, Words: more})
}

func (d *drawing) start(with words) {
	name := string(rune('A' + len(d.deployments)))
	d.deployments = append(d.deployments, name)
	d.add("start", name, with...)
}

// rollOut changes a few traits. What Run should refuse is not passed on to the deployment after it.
func (d *drawing) rollOut() {
	change := func(risky bool) trait {
		return rig.Pick(d.random, traits, func(one trait) int {
			switch {
			case risky != (one.changes != ""):
				return 0
			case d.types.Has(one.name), d.spellings.Has(one.name), d.types.Has(changed) && one.changes == ofVersions:
				return 3 * one.weight
			}
			return one.weight
		})
	}
	for range 1 + d.random.IntN(2) {
		d.traits = change(false).toggled(d.traits)
	}
	next := d.traits
	if d.chance(25) {
		risky := change(true)
		if next = risky.toggled(next); risky.changes == ofKeys && d.chance(60) {
			d.traits, next = next, next.With("keys-may-change")
		}
	}
	d.start(next.With(d.maybe(30, "alone")...))
	d.incidents()
	d.traffic()
	switch former := d.among(d.deployments[:len(d.deployments)-1]...); d.random.IntN(3) {
	case 0:
		d.add("stop", former)
	case 1:
		d.incidents()
		d.add("restart", former, d.maybe(70, "alone")...)
		d.traffic()
	}
}

// traffic sends a few messages, which one deployment reads, or all.
func (d *drawing) traffic() {
	for range 1 + d.random.IntN(4) {
		var said words
		if len(d.spellings) > 0 {
			said = d.maybe(30, d.among(d.spellings...))
		}
		if d.keyed {
			said = said.With("keyed")
		}
		if len(d.messages) > 0 && d.chance(15) {
			d.add("resend", d.among(d.messages...), said...)
			continue
		}
		name, of := fmt.Sprint("m", len(d.messages)+1), d.among(d.types...)
		said = words{of}.Without(credited).With(said...).With(d.maybe(20, "other-account")...).With(d.maybe(d.broken, "broken")...).With(d.maybe(15, "flaky")...)
		if of == changed {
			said = said.With(d.maybe(20, "late")...)
		}
		d.messages = append(d.messages, name)
		if d.add("send", name, said...); d.chance(2) {
			d.add("forestall", name)
		}
	}
	d.add("read", d.among(d.deployments.With("all")...))
}

func (d *drawing) incidents() {
	for d.chance(55) {
		switch verb := d.among("days", "days", "days", "redrive", "redrive", "redrive", "redrive", "fix", "drop", "erase", "forestall", "send"); verb {
		case "days":
			d.add(verb, d.among("1", "2", "20"), d.maybe(15, "swept")...)
		case "redrive":
			d.add(verb, d.among("all", "one", "invalid"))
		case "fix":
			d.add(verb, "")
			d.add("redrive", "all")
		case "send":
			d.traffic()
		default:
			d.add(verb, d.among(d.messages...))
		}
	}
}
