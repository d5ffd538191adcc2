package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

type (
	story = script.Story
	step  = script.Step
	words = script.Words
)

// verb is something that can happen. If it does not apply, it does nothing.
type verb struct {
	name   string
	weight int
	do     func(*world, step)
	// whom draws the step's name.
	whom func(*drawing) string
	// how has groups of words, each after its chance in percent. A step has at most one word of a group.
	how []string
}

const services = "shop payments depot"

// opening describes the site and the program. It is the first step, if a story has one.
//
//	paying, reminders, job         the program has that part
//	manual, reconciler             payments have that recovery path, and not SafeToRepeat
//	payments-apart, depot-apart    that service has a database of its own
//	forever                        the broker deletes nothing
//	fresh-keys                     each run of a handler gives its event a new key
//	message-ids                    the receiver of events takes their message IDs for keys
var opening = verb{"open", 0, func(*world, step) {}, among("mall"), []string{
	"50 paying", "50 manual reconciler", "25 reminders", "15 job", "40 payments-apart", "30 depot-apart", "40 forever", "40 fresh-keys message-ids",
}}

// verbs are described where they are carried out. These words give a message a cause to fail, which lasts until "fix":
//
//	broken      billing and pricing fail permanently
//	failing     billing, its rebuild and the depot fail at each attempt
//	unreadable  it has a format that the consumers can't decode
//	credit      its type has no handler
//	declined    the bank refuses the charge
//	unbooked    the charge succeeds, and its booking fails
//	no-stock    the depot refuses
//
// A flaky message fails twice. A late price is older than all before it. After a quick step, the next one follows at once.
var verbs = []verb{
	// producers.go
	{"send", 24, (*world).send, next("o"), []string{"40 other-account", "45 broken broken failing flaky flaky unreadable credit declined unbooked", "30 quick"}},
	{"resend", 6, (*world).resend, earlier("o"), []string{"20 unreadable", "30 quick"}},
	{"reuse", 2, (*world).reuse, earlier("o"), nil},
	{"price", 4, (*world).price, next("v"), []string{"35 late", "40 broken flaky", "20 twice", "30 quick"}},
	{"checkout", 10, (*world).checkout, next("c"), []string{"55 transfer transfer layaway direct", "30 no-stock declined failing", "30 quick"}},
	{"pay", 6, (*world).pay, earlier("c"), []string{"25 twice"}},
	{"request", 3, (*world).call, next("r"), []string{"20 flaky"}},
	{"buy", 3, (*world).buy, next("b"), nil},
	{"hook", 2, (*world).call, next("h"), nil},
	{"retry", 3, (*world).retry, earlier("r", "b", "h"), nil},
	// deploy.go
	{"deploy", 8, (*world).deploy, among("shop " + services), []string{"60 hold hold no-defer", "35 lanes", "35 batch", "30 roll"}},
	{"add", 2, (*world).addMailer, among("mailer"), nil},
	{"rebuild", 3, (*world).rebuild, among("billing"), nil},
	{"replace", 2, (*world).replace, among("billing"), nil},
	{"retire", 2, (*world).retire, among("billing"), nil},
	{"rekey", 2, (*world).rekey, among("billing"), []string{"40 careless"}},
	{"fix", 4, (*world).fix, among("all"), nil},
	// process.go and world.go
	{"kill", 7, (*world).kill, among(services), []string{"90 1 2 3 4 5 6 7 8 9 10 12 14", "50 before"}},
	{"lose", 5, (*world).lose, among(services + " bank bank"), []string{"90 1 2 3 4 5 6 7 8 9 10 12 14"}},
	{"stop", 2, (*world).stop, among(services), nil},
	{"away", 3, (*world).takeAway, among(services + " broker bank"), nil},
	{"back", 5, (*world).bringBack, among("all"), nil},
	{"wait", 3, (*world).wait, among("1m 1m 20m"), nil},
	{"sleep", 5, (*world).sleep, among("40m 25h 120h 240h 240h 960h"), nil},
	// operator.go, payments.go and restore.go
	{"attend", 7, (*world).attend, among("all"), []string{"30 unsure"}},
	{"drop", 2, (*world).giveUp, among("billing billing billing-2 paying"), nil},
	{"pause", 3, (*world).pause, among("billing billing billing-2 paying till till stock answering clearing pricing"), nil},
	{"cancel", 2, (*world).cancel, earlier("c"), nil},
	{"erase", 2, (*world).erase, earlier("o"), []string{"60 drop"}},
	{"resume", 2, (*world).resume, among("all"), nil},
	{"reconcile", 2, (*world).reconcileDaily, among("payments"), []string{"40 unread"}},
	{"backup", 5, (*world).backup, among("shop " + services), nil},
	{"restore", 4, (*world).restore, among("shop " + services), []string{"40 oldest", "30 late", "30 answers-last"}},
}

var verbsByName = func() map[string]verb {
	all := map[string]verb{opening.name: opening}
	for _, one := range verbs {
		all[one.name] = one
	}
	return all
}()

func parse(text string) (story, error) { return script.Parse(text, verbsByName) }

// mentions reports whether a story has a verb, a name or a word.
func mentions(s story, word string) bool {
	return slices.ContainsFunc(s, func(one step) bool { return one.Verb == word || one.Name == word || one.Has(word) })
}

// drawing is a story that is being drawn.
type drawing struct {
	*rand.Rand
	counts map[string]int // of the names with each prefix
}

// draw returns the story of a seed. Each story leaves out some verbs and prefers others, so that rare ones meet too.
func draw(seed uint64) story {
	d := &drawing{rand.New(rand.NewPCG(seed, 0)), make(map[string]int)}
	urn := slices.Clone(verbs)
	for i := 1; i < len(urn); i++ { // each story sends
		urn[i].weight *= []int{0, 0, 1, 1, 1, 5}[d.IntN(6)]
	}
	s := story{d.step(opening)}
	for range 8 + d.IntN(20) {
		s = append(s, d.step(rig.Pick(d.Rand, urn, func(one verb) int { return one.weight })))
	}
	return s
}

func (d *drawing) step(of verb) step {
	made := step{Verb: of.name, Name: of.whom(d)}
	for _, group := range of.how {
		chance, choices, _ := strings.Cut(group, " ")
		if percent, _ := strconv.Atoi(chance); d.IntN(100) < percent {
			made.Words = append(made.Words, among(choices)(d))
		}
	}
	return made
}

func among(choices string) func(*drawing) string {
	all := strings.Fields(choices)
	return func(d *drawing) string { return all[d.IntN(len(all))] }
}

func next(prefix string) func(*drawing) string {
	return func(d *drawing) string {
		d.counts[prefix]++
		return fmt.Sprint(prefix, d.counts[prefix])
	}
}

// earlier draws one of the last three names with a prefix.
func earlier(prefixes ...string) func(*drawing) string {
	return func(d *drawing) string {
		prefix := prefixes[d.IntN(len(prefixes))]
		return fmt.Sprint(prefix, max(1, d.counts[prefix]-d.IntN(3)))
	}
}

// numberIn returns the first number among a step's words, or 0.
func numberIn(s step) int {
	for _, word := range s.Words {
		if number, err := strconv.Atoi(word); err == nil {
			return number
		}
	}
	return 0
}
