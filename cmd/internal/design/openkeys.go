package design

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// many is the assumed number of keys of a busy action per retention. The accepted chance of a collision among them is
// one in a million.
const many = 1e6

func (f Facts) collisions() (found []Finding) {
	for _, one := range f.Actions {
		bits := one.Key.Is.Bits
		if chance := many / EvenChance(bits); bits == 0 || chance*chance < 1e-6 {
			continue
		}
		within := ""
		if one.Retention.Is > 0 {
			within = " within " + Lasting(one.Retention.Is)
		}
		found = append(found, Finding{Rule: "keys-collide", About: one.Name, From: one.Key.From,
			Text: document.Textf("**Two keys of %s can collide.** They have %d random bits: %s keys%s give an even chance of a collision, and the second intent is treated as a duplicate. Use random UUIDs.",
				these(one.Name), bits, Rough(EvenChance(bits)), within)})
	}
	return found
}

// isWhole reports whether a key is made of all that a message holds.
func (k Key) isWhole() bool {
	return strings.Contains(k.How, "whole")
}

func (f Facts) wholeMessages() []Finding {
	some := f.which(func(one Action) bool { return one.Key.Is.isWhole() })
	return about("whole-message-key", some, keyed,
		"**The whole message is the key in %s.** A deliberate repeat is treated as a duplicate, while a retry with a new trace id is not. Use [a key](#keys) that identifies the intent, such as an order id.")
}

// chosen reports whether the same key can come with other content: not if each message has a new one, as
// events of other companies do.
func (k Key) chosen() bool {
	perMessage := slices.ContainsFunc([]string{"whole", "message id", "event", "saga", "schedule", "window of time"}, func(word string) bool {
		return strings.Contains(strings.ToLower(k.How), word)
	})
	return k != (Key{}) && k.By != Other && !perMessage
}

// chosen is the same for an action. Sagas make a new key for each step that they have performed.
func (f Facts) chosen(one Action) bool {
	return one.Key.Is.chosen() && (one.Kind != Call || !slices.ContainsFunc(f.Actions, func(saga Action) bool {
		return slices.ContainsFunc(saga.Steps, func(step Step) bool { return step.By == one.Name })
	}))
}

// excused reports whether a person, or a type of a service, has said that nothing need be compared.
func (a Action) excused() bool {
	return a.Fingerprint.Known() && !a.Fingerprint.Is && slices.ContainsFunc(a.Fingerprint.From, func(place document.Source) bool {
		return place.By == document.Person || a.Served && place.By == document.Program
	})
}

func (f Facts) unchecked() []Finding {
	some := f.which(func(one Action) bool {
		return one.Guard.Known() && one.Guard.Is != Nothing && f.chosen(one) && one.Fingerprint.Known() && !one.Fingerprint.Is && !one.excused()
	})
	return about("no-fingerprint", some, keyed,
		"**A different intent with the same key is dropped in %s.** Only keys are compared, so it is treated as a duplicate. Also [compare](#fingerprints) the fields that must not change.")
}

// foreignAnswers finds client-chosen keys with a global scope.
func (f Facts) foreignAnswers() []Finding {
	some := f.which(func(one Action) bool {
		return one.Kind == Request && one.Key.Is.By == Client && one.Scope.Is == Everyone && one.Scope.Why == ""
	})
	return about("scope-everyone", some, keyed,
		"**Clients can get each other’s answers in %s.** They choose the keys, and the scope is global. Scope keys to [one user](#security), or explain why answers may be shared.")
}
