package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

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
	// whom has the choices for the step's name. After "next" or "earlier" they are prefixes, of a new name or of one of the last three.
	whom string
	// how has groups of words, each after its chance in percent. A step has at most one word of a group.
	how []string
}

const (
	services = "shop payments depot"
	refusals = "12 stumbling bounced oversized"
)

// opening describes the site and the program. It is the first step, if a story has one.
//
//	paying, reminders, job, dues   the program has that part
//	manual, reconciler             payments have that recovery path, and not SafeToRepeat
//	abandon, retry-failure         the consumer "paying" has that recovery path, or that AfterFailure
//	adyen, paypal, …               the bank is that provider, and not Stripe
//	pivot                          the charge of a direct purchase can't be undone
//	payments-apart, depot-apart    that service has a database of its own
//	forever                        the broker deletes nothing
//	made-keys                      a handler makes the key of its event, by StableID
//	message-ids                    the receiver of events takes their message IDs for keys
//	loops                          "auditing" and "paying" have the middleware without a service, and the broker deletes nothing
//	routed                         "auditing" is a handler on the program's router and subscriber, and the broker deletes nothing
//	fed                            loops of the program's own feed all consumers of each service, and the broker deletes nothing
//	retention                      consumers state a Retention, so that claims are swept although the broker keeps messages for ever
//	tenants                        each account is a tenant of the orders
//	joined                         on real servers, handlers book through the handle of Joined
var opening = verb{"open", 0, func(*world, step) {}, "mall", []string{
	"50 paying", "50 manual reconciler", "25 reminders", "15 job", "40 payments-apart", "30 depot-apart", "40 forever", "40 made-keys message-ids",
	"15 abandon retry-failure", "40 adyen paypal checkout-com gocardless", "20 pivot", "10 dues", "36 loops fed routed", "30 asks",
	"25 tenants", "40 joined", "30 retention",
}}

// verbs are described where they are carried out. These words give a message a cause to fail, which lasts until "fix":
//
//	broken      billing and pricing fail permanently
//	failing     billing, its rebuild, auditing and the depot fail at each attempt
//	unreadable  it has a format that the consumers can't decode
//	credit      its type has no handler
//	declined    the bank refuses the charge
//	unbooked    the charge succeeds, and its booking fails
//	no-stock    the depot refuses
//	bounced     the broker refuses its events, commands and answers
//	oversized   it refuses them permanently
//
// A split payment or refund has two calls: a fee comes first. A flaky message fails twice, and once between two calls. A late price is older
// than all before it. The broker refuses each event of a stumbling message twice. After a quick step, the next one follows at once.
var verbs = []verb{
	// producers.go
	{"send", 24, (*world).send, "next o", []string{"40 other-account", "45 broken broken failing flaky flaky unreadable credit declined unbooked", "25 split", refusals, "30 quick"}},
	{"resend", 6, (*world).resend, "earlier o", []string{"20 unreadable", "30 quick"}},
	{"reuse", 2, (*world).reuse, "earlier o", nil},
	{"price", 4, (*world).price, "next v", []string{"35 late", "40 broken flaky", "20 twice", "30 quick"}},
	{"checkout", 10, (*world).checkout, "next c", []string{"55 transfer transfer layaway direct", "35 no-stock declined declined failing flaky", "30 split", refusals, "30 quick"}},
	{"pay", 6, (*world).pay, "earlier c", []string{"25 twice"}},
	{"request", 3, (*world).call, "next r", []string{"20 flaky", refusals}},
	{"buy", 3, (*world).buy, "next b", []string{"30 split", "20 eager", "40 neighbour"}},
	{"hook", 2, (*world).call, "next h", []string{refusals}},
	{"retry", 3, (*world).retry, "earlier r b h", nil},
	// deploy.go
	{"deploy", 8, (*world).deploy, "shop " + services, []string{"45 hold continue continue", "20 no-defer", "35 lanes", "45 batch batch handle-all", "30 roll"}},
	{"add", 2, (*world).addMailer, "mailer", nil},
	{"rebuild", 3, (*world).rebuild, "billing", nil},
	{"replace", 2, (*world).replace, "billing", nil},
	{"retire", 2, (*world).retire, "billing", nil},
	{"rekey", 2, (*world).rekey, "billing", []string{"40 careless"}},
	{"rename", 4, (*world).rename, "charging cashing cashing asking hearing", nil},
	{"fix", 4, (*world).fix, "all", nil},
	// process.go, world.go and refusals.go
	{"fill", 2, (*world).fill, "invoices invoices reminders notes", nil},
	{"kill", 7, (*world).kill, services, []string{"90 1 2 3 4 5 6 7 8 9 10 12 14 publishing publishing", "50 before"}},
	{"lose", 3, (*world).lose, services, []string{"90 1 2 3 4 5 6 7 8 9 10 12 14"}},
	{"upset", 4, (*world).upset, "bank", []string{"60 unsent throttled transient gateway breaks pays-and-breaks", "30 second"}},
	{"stop", 2, (*world).stop, services, nil},
	{"away", 3, (*world).takeAway, services + " broker bank", nil},
	{"back", 5, (*world).bringBack, "all", nil},
	{"wait", 3, (*world).wait, "1m 1m 20m", nil},
	{"sleep", 5, (*world).sleep, "40m 25h 120h 240h 240h 960h", nil},
	// operator.go, payments.go and restore.go
	{"attend", 7, (*world).attend, "all", []string{"30 unsure"}},
	{"drop", 2, (*world).giveUp, "billing billing billing-2 paying", nil},
	{"pause", 3, (*world).pause, "billing billing billing-2 paying till till stock answering clearing pricing", nil},
	{"cancel", 2, (*world).cancel, "earlier c", nil},
	{"erase", 2, (*world).erase, "earlier o", []string{"60 drop"}},
	{"resume", 2, (*world).resume, "all", nil},
	{"reconcile", 2, (*world).reconcileDaily, "payments", nil},
	{"replay", 3, (*world).replay, "billing billing billing-2 mailer paying pricing noting", nil},
	{"backup", 5, (*world).backup, "shop " + services, nil},
	{"restore", 4, (*world).restore, "shop " + services, []string{"60 oldest oldest failover undeclared", "30 late", "30 answers-last"}},
	{"promote", 2, (*world).promote, "shop " + services, nil},
}

var verbsByName = func() map[string]verb {
	all := map[string]verb{opening.name: opening}
	for _, one := range verbs {
		all[one.name] = one
	}
	return all
}()

// parse refuses names and words that would do nothing.
func parse(text string) (story, error) {
	s, err := script.Parse(text, verbsByName)
	for _, one := range s {
		of := verbsByName[one.Verb]
		names := words(strings.Fields(of.whom))
		_, noLength := time.ParseDuration(one.Name)
		isLength := noLength == nil && (one.Verb == "wait" || one.Verb == "sleep")
		if !isLength && !names.Has(one.Name) && (one.Name == "" || !names.HasAny("next", "earlier")) {
			return nil, fmt.Errorf("step %q: its name must be like one of: %s", one, of.whom)
		}
		var known words
		for _, group := range of.how {
			known = append(known, strings.Fields(group)[1:]...)
		}
		if unknown := one.Without(known...); len(unknown) > 0 {
			return nil, fmt.Errorf("step %q: %q is none of: %s", one, unknown[0], strings.Join(slices.Compact(known), " "))
		}
	}
	return s, err
}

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
	if at := slices.IndexFunc(s, func(one step) bool { return one.Verb == "checkout" }); at >= 0 && d.IntN(5) == 0 {
		s = slices.Replace(s, at, at+1, d.pausedAround(s[at])...)
	}
	if at := slices.IndexFunc(s, func(one step) bool { return one.Has("failover") }); at > 0 { // a replica is seldom as old as the first start
		s = slices.Insert(s, max(1, at-d.IntN(8)), step{Verb: "wait", Name: "1m"}, step{Verb: "backup", Name: s[at].Name})
	}
	return s
}

// pausedAround lets a pause outlast the timeouts of a purchase that is paid in time. Chance would hardly bring that about.
func (d *drawing) pausedAround(checkout step) story {
	pause, wait := step{Verb: "pause", Name: d.among([]string{"answering", "answering", "clearing", "till", "stock"})}, step{Verb: "wait", Name: "20m"}
	return story{pause, checkout, {Verb: "pay", Name: checkout.Name}, wait, wait}
}

func (d *drawing) step(of verb) step {
	made := step{Verb: of.name, Name: d.name(strings.Fields(of.whom))}
	for _, group := range of.how {
		chance, choices, _ := strings.Cut(group, " ")
		if percent, _ := strconv.Atoi(chance); d.IntN(100) < percent {
			made.Words = append(made.Words, d.among(strings.Fields(choices)))
		}
	}
	return made
}

func (d *drawing) among(choices []string) string { return choices[d.IntN(len(choices))] }

func (d *drawing) name(choices []string) string {
	switch choices[0] {
	case "next":
		d.counts[choices[1]]++
		return fmt.Sprint(choices[1], d.counts[choices[1]])
	case "earlier":
		prefix := d.among(choices[1:])
		return fmt.Sprint(prefix, max(1, d.counts[prefix]-d.IntN(3)))
	}
	return d.among(choices)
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
