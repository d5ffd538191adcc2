package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// cycleDrawing is a lifecycle that is being drawn.
type cycleDrawing struct {
	drawing
	consumers words // that may be paused
	latest    string
}

// drawLifecycle returns a story with a start point, a rebuild and a pause. Any four seeds in a row have every occasion.
func drawLifecycle(seed uint64) story {
	d := &cycleDrawing{drawing: drawing{random: rand.New(rand.NewPCG(seed, 1))}, consumers: words{"ledger"}}
	deferral := d.among("hold", "hold", "defer", "defer", "no-defer")
	if deferral != "no-defer" { // else a redrive would add to the stream
		d.broken = 10 * d.random.IntN(3)
	}
	d.add(opening, deferral)
	d.deploy()
	d.bustle()
	inPlace, republish := seed%2 == 1, seed%4 == 0 || seed%8 == 3
	episodes := []func(){
		func() { d.newcomer(seed%4 < 2) },
		func() { d.rebuild("ledger", "ledger-2", inPlace, republish) },
	}
	if !inPlace && d.chance(50) { // after one in place, Run takes a new consumer for a renamed one
		slices.Reverse(episodes)
	}
	if !republish && d.chance(15) {
		episodes = append(episodes, func() { d.rebuild("ledger-2", "ledger-3", false, false) })
	}
	if !inPlace || republish { // the others have their pause, and take long enough
		episodes = slices.Insert(episodes, d.random.IntN(len(episodes)+1), d.pause)
	}
	if republish {
		episodes = slices.Insert(episodes, d.random.IntN(len(episodes)+1), d.crash)
	}
	for _, episode := range episodes {
		episode()
		d.bustle()
	}
	d.add("finish", "")
	return d.story
}

func (d *cycleDrawing) deploy(with ...string) {
	d.latest = d.among("A", "B")
	d.add("start", d.latest, slices.Concat(with, d.maybe(35, "lanes"), d.maybe(50, d.among("batch", "batch", "handle-all")))...)
}

func (d *cycleDrawing) sends() {
	for range 2 + d.random.IntN(4) {
		if len(d.messages) > 0 && d.chance(25) {
			d.add("send", d.among(d.messages...))
			continue
		}
		name := fmt.Sprint("m", len(d.messages)+1)
		d.messages = append(d.messages, name)
		d.add("send", name, slices.Concat(d.maybe(40, "other-account"), d.maybe(d.broken, "broken"), d.maybe(15, "flaky"))...)
	}
}

// bustle is traffic with at most one incident. Often the next step comes while that is being handled.
func (d *cycleDrawing) bustle() {
	d.sends()
	switch d.random.IntN(8) {
	case 0:
		d.crash()
	case 1:
		d.deploy(d.maybe(30, "alone")...)
	case 2, 3:
		d.add("days", d.among("1", "20", "40"))
	case 4:
		d.add("read", "")
		d.add("fix", "")
		d.add(d.among("redrive", "redrive", "read"), "")
	}
	if d.chance(40) {
		d.add("read", "")
	}
}

func (d *cycleDrawing) crash() {
	d.add("kill", d.latest)
	d.sends()
	d.deploy()
}

func (d *cycleDrawing) pause() {
	name := d.among(d.consumers...)
	d.add("pause", name)
	d.bustle()
	d.bustle()
	d.add("read", "")
	d.add("resume", name)
}

// firstStart deploys a new consumer. Its first process may not live long.
func (d *cycleDrawing) firstStart(name string, with ...string) {
	d.consumers = d.consumers.With(name)
	if d.deploy(with...); d.chance(30) {
		d.crash()
	}
}

func (d *cycleDrawing) newcomer(now bool) {
	point := "now"
	if !now {
		point = d.among(d.messages...)
	}
	d.add("add", "mailer", point)
	d.firstStart("mailer")
}

func (d *cycleDrawing) rebuild(earlier, name string, inPlace, republish bool) {
	how, start := d.maybe(15, d.among(d.messages...)), d.maybe(20, "alone")
	if republish {
		how = how.With("republish")
	}
	if inPlace {
		d.add("pause", earlier)
		d.bustle()
		how, start, d.consumers = how.With("in-place"), d.maybe(70, "alone"), d.consumers.Without(earlier)
	}
	d.add("rebuild", name, how...)
	d.firstStart(name, start...)
}
