package upgrades

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/oncebox/oncebox/test/random/rig/script"
)

// chance is a word, and the percentage of steps that have it.
type chance struct {
	word    string
	percent int
}

var (
	// consumers are those of package shop, with the traits that only they have.
	consumers = []struct {
		chance
		traits []chance
	}{
		{chance{"billing", 65}, []chance{{"refunds", 30}, {"ordered", 25}}},
		{chance{"shipping", 25}, []chance{{"own-name", 50}}},
		{chance{"accounts", 15}, nil},
		{chance{"payments", 30}, []chance{{"secret", 30}}},
		{chance{"selling", 25}, []chance{{"secret", 20}}},
	}
	// habits are traits that all consumers of a program have or lack, and traits those of a single one.
	habits = []chance{{"aliases", 30}, {"type-of", 10}, {"own-decode", 6}}
	traits = []chance{
		{"second", 25}, {"no-defer", 15}, {"hold", 20}, {"lanes", 12}, {"batch", 12}, {"own-key", 10},
		{"ignore-scans", 20}, {"ignore-lookalikes", 10}, {"ignore-others", 8}, {"ignore-nameless", 2},
	}
	troubles = []chance{{"fails", 15}, {"unanswered", 10}, {"throttled", 4}, {"broken", 3}}
)

// drawing is a story that is being drawn.
type drawing struct {
	*rand.Rand
	story     script.Story
	plain     script.Words   // how the first messages are sent
	producers []script.Words // how each sends
	kinds     []string
	abroad    bool
	sends     script.Story
}

// draw returns the story of a seed.
func draw(seed uint64) script.Story {
	d := &drawing{Rand: rand.New(rand.NewPCG(seed, 0))}
	d.program()
	d.traffic()
	if d.in(20) {
		d.add("quiet", "")
	}
	d.deploy("upgrade")
	if d.in(40) {
		if d.deploy("rollback"); d.in(50) {
			d.deploy("upgrade")
		}
	}
	return d.story
}

func (d *drawing) in(percent int) bool { return d.IntN(100) < percent }

func (d *drawing) oneOf(words []string) string { return words[d.IntN(len(words))] }

func (d *drawing) some(chances ...[]chance) (words script.Words) {
	for _, one := range slices.Concat(chances...) {
		if d.in(one.percent) {
			words = append(words, one.word)
		}
	}
	return words
}

func (d *drawing) add(verb, name string, words ...string) {
	d.story = append(d.story, script.Step{Verb: verb, Name: name, Words: words})
}

func (d *drawing) has(consumer string) bool {
	return slices.ContainsFunc(d.story, func(one script.Step) bool { return one.Name == consumer })
}

// program draws the consumers and the producers, and gives each consumer a first message.
func (d *drawing) program() {
	shared := d.some(habits)
	switch n := d.IntN(100); {
	case n < 6:
		d.add("consumer", "billing", append(d.some(traits), shared.With("whole-event")...)...)
		d.plain = script.Words{"cloudevent"}
	case n < 9: // nothing says that their types are one
		d.add("consumer", "billing", d.some(traits).Without("ignore-nameless")...)
		d.add("consumer", "shipping", d.some(traits).Without("ignore-nameless").With("unnamed")...)
		d.plain = script.Words{"nameless"}
	}
	for len(d.story) == 0 {
		for _, one := range consumers {
			if d.in(one.percent) {
				d.add("consumer", one.word, append(d.some(one.traits, traits), shared...)...)
			}
		}
	}
	for range 1 + d.IntN(3) {
		d.producers = append(d.producers, d.producer(shared).With(d.plain...))
	}
	d.kinds = []string{"order", "order", "order", "order"}
	if d.in(50) {
		d.kinds = append(d.kinds, "scan", d.oneOf([]string{"scan", "scan", "lookalike", "refund"}))
	}
	if d.story[0].Has("refunds") {
		d.kinds = append(d.kinds, "refund", "refund")
	}
	first := []string{"order"}
	if d.has("accounts") {
		d.kinds, first = append(d.kinds, "change", "change", "change"), append(first, "change")
	}
	d.abroad = d.in(8) || d.has("selling") && d.in(40)
	for _, kind := range first {
		if d.send(d.plain.With(kind)); d.abroad {
			d.send(d.plain.With(kind, "abroad"))
		}
	}
}

func (d *drawing) producer(program script.Words) (how script.Words) {
	switch n := d.IntN(100); {
	case program.Has("type-of") && n < 60:
		how = append(how, "kind")
	case n < 15:
		how = append(how, "nameless")
	case n < 55:
		how = append(how, d.oneOf(typeHeaders))
	}
	switch {
	case program.Has("aliases") && d.in(50):
		how = append(how, "alias")
	case len(how) > 0 && d.in(45), d.in(8):
		how = append(how, d.oneOf(keysOf(namings)))
	}
	for _, one := range []struct {
		words   []string
		percent int
	}{{keysOf(extras), 20}, {keysOf(oddities), 30}, {keysOf(envelopes), 12}, {[]string{"keyed"}, 20}} {
		if d.in(one.percent) {
			how = append(how, d.oneOf(one.words))
		}
	}
	return how
}

// send adds a new intent.
func (d *drawing) send(how script.Words) {
	d.add("send", fmt.Sprint("m", len(d.sends)+1), how.Without("order")...)
	d.sends = append(d.sends, d.story[len(d.story)-1])
}

// traffic draws what happens between two deployments.
func (d *drawing) traffic() {
	pays := d.has("payments") || d.has("selling")
	for range 2 + d.IntN(5) {
		how := d.producers[d.IntN(len(d.producers))]
		if d.in(15) {
			how = how.With(d.oneOf(keysOf(oddities)))
		}
		if d.in(25) {
			d.repeat(how)
			continue
		}
		if how = how.With(d.some(troubles)...).With(d.oneOf(d.kinds)); !pays {
			how = how.Without("unanswered", "throttled")
		}
		if how.Has("change") && d.in(30) {
			how = how.With("late")
		}
		if d.send(how); d.abroad && d.in(60) { // both databases number their orders alike
			d.add("send", d.sends[len(d.sends)-1].Name, how.Without("order").With("abroad").With(d.some([]chance{{"dearer", 40}})...)...)
		}
	}
	for _, verb := range d.some([]chance{{"retry", 20}, {"rotate", 30}, {"mend", 15}, {"quiet", 4}}) {
		if verb != "rotate" || pays {
			d.add(verb, "")
		}
	}
}

// repeat sends an earlier intent again, perhaps from another producer.
func (d *drawing) repeat(how script.Words) {
	earlier := d.sends[d.IntN(len(d.sends))]
	if d.in(60) {
		how = earlier.Without("fails", "unanswered", "throttled", "broken")
	}
	for _, word := range append(keysOf(kinds), "abroad", "late", "keyed") {
		if how = how.Without(word); earlier.Has(word) {
			how = how.With(word)
		}
	}
	d.add("send", earlier.Name, how.With(d.some([]chance{{"dearer", 12}})...)...)
}

func (d *drawing) deploy(verb string) {
	if d.in(20) {
		d.add("stop", "")
		d.send(d.producers[0].With(d.oneOf(d.kinds)))
	}
	how := d.some([]chance{{"overlap", 25}})
	if verb == "upgrade" { // this tree needs its last migration
		how = how.With("migrate")
	}
	if slices.ContainsFunc(d.story, func(one script.Step) bool { return one.Has("second") }) && d.in(50) {
		d.add(verb, d.oneOf(services), how...)
		d.traffic()
	}
	d.add(verb, "all", how...)
	d.traffic()
}
