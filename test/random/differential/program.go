package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// program is a handler, its wiring and faults, and the messages that it gets.
type program struct {
	lines   []line
	options []*option
	orders  []order
}

// line is a step of the handler.
type line struct {
	step   *step
	around []*wrapper // outermost first
	only   string     // the mark that a message needs for it; empty for all messages
}

// order is a message. Two equal ones are duplicates.
type order struct {
	number int
	marks  string
}

// Marks of a message.
const (
	conditions = "abc" // for lines; all messages with one number have the same
	strikes    = "f"   // faults strike during its first run
	otherKind  = "k"   // it is of the second type of cqrs
	reuses     = "r"   // it has the key of its number, and another amount
	capital    = "u"   // its producer writes the key in capitals
	foreign    = "t"   // it is of a second owner, who numbers orders as the first does
	unwanted   = "x"   // a filter drops it
)

func (o order) has(mark string) bool { return strings.Contains(o.marks, mark) }

// id is the same for duplicates only.
func (o order) id() string {
	id := "o" + strconv.Itoa(o.number)
	for _, mark := range []string{otherKind, reuses, capital, foreign} {
		if o.has(mark) {
			id += mark
		}
	}
	return id
}

// trait is a property of a part of a program, by which other parts exclude it.
type trait uint

const (
	// leavesState: it uses settings, roles, temporary tables or deferred checks, which last until COMMIT.
	leavesState trait = 1 << iota
	// needsPgx: database/sql has nothing like it.
	needsPgx
	// needsSession: it does not work behind a pooler.
	needsSession
	// readsMessages: it is outside the consumer, and changes messages or looks into them.
	readsMessages
	// acksEarly: it acks before COMMIT, so that no redelivery can make up for a fault.
	acksEarly
	// disturbs: it relies on redeliveries.
	disturbs
	// waits: the step waits for the answer to each statement, so it notices a context that has expired.
	waits
	// ends: the step decides how the handler ends, and does not use the database.
	ends
	// meetsOthers: what it does depends on which messages of other numbers came before.
	meetsOthers
	// isInside: it is a middleware between the consumer and the handler.
	isInside
	// isOutside: it is a middleware between the router and the consumer, where a service has no place for one.
	isOutside
	// neverRuns: each message is refused. Once it is deferred, only minutes of silence would show that.
	neverRuns
	// needsMessage: an endpoint can't do it. It ignores its client's deadline, and writes its record after the handler.
	needsMessage
	// needsLetters: it expects a dead letter where a saga's command is refused for good, or it has versions, which commands can't have.
	needsLetters
	// answersBroker: it acks or nacks a message of Watermill, which a loop of its own does not have.
	answersBroker
	// A program has at most one option with each of these.
	isForm
	isMode
	isPoolSize
	isLevel
	isFingerprint
	isBatch
)

// part is what steps and options have in common.
type part struct {
	name          string
	has, excludes trait
	needs         string // names of options, with spaces between them
}

func (p program) parts() (all []part) {
	for _, one := range p.lines {
		all = append(all, one.step.part)
		for _, around := range one.around {
			all = append(all, around.part)
		}
	}
	for _, one := range p.options {
		all = append(all, one.part)
	}
	return all
}

func (p program) uses(name string) bool {
	return slices.ContainsFunc(p.options, func(one *option) bool { return one.name == name })
}

// valid reports whether each part has the options that it needs, and none excludes another.
func (p program) valid() bool {
	parts := p.parts()
	for i, one := range parts {
		for j, other := range parts {
			if i != j && one.excludes&other.has != 0 {
				return false
			}
		}
		for name := range strings.FieldsSeq(one.needs) {
			if !p.uses(name) {
				return false
			}
		}
	}
	return len(p.orders) > 0
}

func (p program) clone() program {
	p.lines, p.options, p.orders = slices.Clone(p.lines), slices.Clone(p.options), slices.Clone(p.orders)
	for i := range p.lines {
		p.lines[i].around = slices.Clone(p.lines[i].around)
	}
	return p
}

// String returns the program in one line, such as "ignored(insert):a queue | batch | o1 o2:a".
func (p program) String() string {
	var words []string
	for _, one := range p.lines {
		text := one.step.name
		for _, around := range slices.Backward(one.around) {
			text = around.name + "(" + text + ")"
		}
		words = append(words, strings.TrimSuffix(text+":"+one.only, ":"))
	}
	words = append(words, "|")
	for _, one := range p.options {
		words = append(words, one.name)
	}
	words = append(words, "|")
	for _, one := range p.orders {
		words = append(words, strings.TrimSuffix(fmt.Sprintf("o%d:%s", one.number, one.marks), ":"))
	}
	return strings.Join(words, " ")
}

// parse is the inverse of String.
func parse(text string) (p program, err error) {
	sections := strings.Split(text, "|")
	if len(sections) != 3 {
		return p, fmt.Errorf("%q is not of the form: steps | options | messages", text)
	}
	for word := range strings.FieldsSeq(sections[0]) {
		word, only, _ := strings.Cut(word, ":")
		names := strings.Split(strings.TrimRight(word, ")"), "(")
		one := line{step: named(steps, names[len(names)-1]), only: only}
		for _, name := range names[:len(names)-1] {
			one.around = append(one.around, named(wrappers, name))
		}
		if one.step == nil || slices.Contains(one.around, nil) {
			return p, fmt.Errorf("unknown step %q", word)
		}
		p.lines = append(p.lines, one)
	}
	for name := range strings.FieldsSeq(sections[1]) {
		one := named(allOptions, name)
		if one == nil {
			return p, fmt.Errorf("unknown option %q", name)
		}
		p.options = append(p.options, one)
	}
	for word := range strings.FieldsSeq(sections[2]) {
		key, marks, _ := strings.Cut(word, ":")
		number, err := strconv.Atoi(strings.TrimPrefix(key, "o"))
		if err != nil {
			return p, fmt.Errorf("message %q: %w", word, err)
		}
		p.orders = append(p.orders, order{number, marks})
	}
	if !p.valid() {
		return p, fmt.Errorf("%q has no messages, lacks an option, or has parts that exclude each other", text)
	}
	return p, nil
}

func (p part) called() string { return p.name }

// named returns nil if the table has no such entry.
func named[T interface{ called() string }](table []T, name string) (found T) {
	if i := slices.IndexFunc(table, func(one T) bool { return one.called() == name }); i >= 0 {
		return table[i]
	}
	return found
}
