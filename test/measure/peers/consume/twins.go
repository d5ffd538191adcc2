package main

import "fmt"

// wiring is what a turn uses of lanes and deferral.
type wiring struct {
	lanes    int // 0: none
	deferred bool
}

// suffix is what it adds to the key of a kind.
func (w wiring) suffix() (text string) {
	if w.lanes > 0 {
		text += "+lanes"
	}
	if w.deferred {
		text += "+defer"
	}
	return text
}

// describe is what it adds to the name of a kind.
func (w wiring) describe() (text string) {
	if w.lanes > 0 {
		text += fmt.Sprintf(", %d lanes", w.lanes)
	}
	if w.deferred {
		text += ", Defer"
	}
	return text
}

// lineUp returns an empty result for each kind, and behind it those of its twins: with the lanes that are asked for, and
// with Defer too. Twins take their turns in the same rounds, since two runs differ by more than lanes cost.
func lineUp(chosen []kind, messages int, asked wiring) (results []*result) {
	var wirings []wiring
	if asked.lanes > 0 {
		wirings = append(wirings, wiring{lanes: asked.lanes})
	}
	if asked.deferred {
		wirings = append(wirings, asked)
	}
	for _, k := range chosen {
		original := &result{kind: k, messages: k.share * messages}
		results = append(results, original)
		for _, w := range wirings {
			if k.twins {
				twin := &result{kind: k, messages: original.messages, wiring: w, original: original}
				twin.kind.key, twin.kind.name = k.key+w.suffix(), k.name+w.describe()
				results = append(results, twin)
			}
		}
	}
	return results
}
