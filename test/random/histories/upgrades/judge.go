package upgrades

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// books are what a story has left.
type books struct {
	sent      []sent
	items     []item
	leftovers []leftover
}

// item is a booking, or a charge. The provider does not know from which database a charge has come.
type item struct {
	Database                  int
	Consumer, Kind, ID, Cents string
}

// charged is the Kind of a charge.
const charged = "charge"

// leftover is a dead letter, a message that waits, or a saga that has not completed. Message begins with the ID of its intent.
type leftover struct {
	Database               int
	Consumer, Message, Why string
}

func (l leftover) intent() string { id, _, _ := strings.Cut(l.Message, "/"); return id }

func (l leftover) waits() bool { return strings.HasPrefix(l.Why, waits) }

// fault is a way in which books are wrong.
type fault struct {
	verdict, what, why string
	intent             string // its ID, if it is about one
}

func (f *fault) Error() string { return strings.TrimSuffix(f.verdict+": "+f.what+": "+f.why, ": ") }

var particulars = regexp.MustCompile(`^(key|fingerprint): |"[^"]*"( or type "[^"]*")*|\b(shop\.\w+|[\w-]*\d[\w-]*)`)

// kind is the same for faults that probably have one cause.
func (f *fault) kind() string { return f.verdict + particulars.ReplaceAllString(f.why, "") }

// wants reports whether a message is meant for a consumer.
func wants(consumer script.Step, m sent) bool {
	switch m.kind() {
	case shop.Orders:
		return consumer.Name != "accounts"
	case shop.Refunds:
		return consumer.Name == "billing" && consumer.Has("refunds")
	}
	return m.kind() == shop.Changes && consumer.Name == "accounts"
}

// intended counts the items that the producers have asked for. The first sound message of an intent counts, unless it is stale.
// needless has the messages that need not be kept if the books are right: those that agree with it, and the stale ones.
func intended(consumers script.Story, all []sent) (items map[item]int, needless map[leftover]bool) {
	items, needless = map[item]int{}, map[leftover]bool{}
	for _, consumer := range consumers {
		amounts, versions := map[string]string{}, map[string]int{}
		for _, m := range all {
			if !wants(consumer, m) || m.Has("broken") {
				continue
			}
			intent, entity := fmt.Sprint(m.database(), m.kind(), m.Name), fmt.Sprint(m.database(), m.account())
			stale := m.kind() == shop.Changes && m.version() < versions[entity]
			needless[leftover{m.database(), consumer.Name, m.uuid, ""}] = stale || cmp.Or(amounts[intent], m.cents()) == m.cents()
			if amounts[intent] != "" || stale {
				continue
			}
			amounts[intent], versions[entity] = m.cents(), m.version()
			items[item{m.database(), consumer.Name, m.kind().Name, m.Name, m.cents()}]++
			if consumer.Name == "payments" || consumer.Name == "selling" {
				items[item{0, consumer.Name, charged, m.Name, m.cents()}]++
			}
		}
	}
	return items, needless
}

// faults compares the books with the intents.
func (b books) faults(consumers script.Story) (all []*fault) {
	due, _ := intended(consumers, b.sent)
	for _, one := range b.items {
		due[one]--
	}
	for _, one := range slices.SortedFunc(maps.Keys(due), func(x, y item) int { return cmp.Compare(fmt.Sprint(x), fmt.Sprint(y)) }) {
		f := &fault{verdict: "missing", what: fmt.Sprintf("%s %s of %s", one.Kind, one.ID, one.Consumer), intent: one.ID}
		switch {
		case due[one] == 0:
			continue
		case due[one] < 0:
			f.verdict, f.why = "surplus", "nobody has asked for it, or not so often"
		default:
			f.why = b.whyMissing(one)
		}
		all = append(all, f)
	}
	return all
}

// passedLetters returns the dead letters that v0.7.0 lets later messages pass, although their consumer has an order. This tree holds those
// messages, so its books would differ. v0.7.0 holds a key only with HoldKey, and never for a message that names no type.
func (b books) passedLetters(consumers script.Story) (all []*fault) {
	for _, consumer := range consumers {
		holds := consumer.Has("hold") && !consumer.Has("no-defer")
		hasOrder := consumer.Has("ordered") || holds && consumer.Name == "accounts"
		for _, letter := range b.leftovers {
			if hasOrder && letter.Consumer == consumer.Name && !letter.waits() && (!holds || strings.Contains(letter.Why, "names no type")) {
				all = append(all, &fault{verdict: "passed", what: letter.Message + " of " + letter.Consumer, why: letter.Why, intent: letter.intent()})
			}
		}
	}
	return all
}

// wrongGuesses returns the messages that v0.7.0 has booked by a guess, or taken for copies of booked ones, although their consumer states another name or has guessed one.
// This tree takes them for unknown types, so its books would differ.
func (b books) wrongGuesses(consumers script.Story) (all []*fault) {
	for _, consumer := range consumers {
		pinned := make(guesses)
		for _, m := range b.sent {
			id, _ := m.content()
			isBooked := slices.ContainsFunc(b.items, func(booked item) bool { // with another amount, the release has taken it for a reused key
				return booked == item{m.database(), consumer.Name, m.kind().Name, id, booked.Cents}
			})
			if read := readingOf(consumer, consumers, m, pinned); read.kind == (shop.Kind{}) && isBooked {
				all = append(all, &fault{verdict: "guessed", what: m.uuid + " of " + consumer.Name, why: read.rule, intent: m.Name})
			}
		}
	}
	return all
}

func (b books) whyMissing(missing item) string {
	for _, one := range b.leftovers {
		if one.intent() == missing.ID && (one.Consumer == missing.Consumer || one.Consumer == "checkout" && missing.Consumer == "selling") {
			return one.Why
		}
	}
	if missing.Kind == charged {
		return "nothing is left of its payment"
	}
	return "nothing is left of its message"
}

// differs returns the first way in which the books after an upgrade are not those of the release alone, which are right.
func (b books) differs(alone books, consumers script.Story) *fault {
	if all := b.faults(consumers); len(all) > 0 {
		return all[0]
	}
	if added := b.leftoversBeyond(alone, nil); added != nil {
		return &fault{verdict: "piled up", what: added.Message + " of " + added.Consumer, why: added.Why}
	}
	_, needless := intended(consumers, b.sent)
	if gone := alone.leftoversBeyond(b, needless); gone != nil {
		return &fault{verdict: "not kept", what: gone.Message + " of " + gone.Consumer, why: "the release alone keeps it: " + gone.Why}
	}
	return nil
}

func (b books) leftoversBeyond(other books, except map[leftover]bool) *leftover {
	known := map[leftover]bool{}
	maps.Copy(known, except)
	for _, one := range other.leftovers {
		known[leftover{one.Database, one.Consumer, one.Message, ""}] = true
	}
	for _, one := range b.leftovers {
		if !known[leftover{one.Database, one.Consumer, one.Message, ""}] {
			return &one
		}
	}
	return nil
}
