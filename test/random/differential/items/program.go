package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// maxAttempts is more than a step that passes in the end needs.
const maxAttempts = 3

// A step is what a handler does with a message, in its given run. It returns the entries to book, and how it ends.
var steps = map[string]func(id string, run int) (entries []string, err error){
	"books":           booksOne,
	"books several":   func(id string, _ int) ([]string, error) { return []string{id + "a", id + "b", id + "a"}, nil },
	"books much":      func(id string, _ int) ([]string, error) { return []string{id + strings.Repeat(".", 5000)}, nil },
	"books nothing":   func(string, int) ([]string, error) { return nil, nil },
	"fails always":    func(id string, _ int) ([]string, error) { return []string{id}, dedup.NoEffect(errors.New("never")) },
	"fails for ever":  func(id string, _ int) ([]string, error) { return []string{id}, dedup.Permanent(errors.New("wrong")) },
	"fails at first":  func(id string, run int) ([]string, error) { return []string{id}, failsUntil(run, 1) },
	"fails but twice": func(id string, run int) ([]string, error) { return []string{id}, failsUntil(run, 2) },
	losesAnswers:      booksOne, ignoresLoss: booksOne, ignoresRefusal: booksOne, ignoresFailure: booksOne, changesNothing: booksOne,
}

// These steps first do something on the server; see bed.
const (
	// losesAnswers returns the error of a read, in more runs than it has attempts. ignoresLoss goes on.
	losesAnswers = "loses answers"
	ignoresLoss  = "ignores a lost answer"
	// ignoresRefusal ignores an error that leaves its run intact, and ignoresFailure that of a write.
	ignoresRefusal = "ignores a refusal"
	ignoresFailure = "ignores a failed write"
	changesNothing = "makes an update that changes nothing"
)

func booksOne(id string, _ int) ([]string, error) { return []string{id}, nil }

func failsUntil(run, passing int) error {
	if run < passing {
		return dedup.NoEffect(errors.New("not yet"))
	}
	return nil
}

// The options. A new one is an entry here, and what it changes in runs.go.
const (
	leased     = "leased"
	encrypted  = "encrypted"
	withheld   = "keys withheld"
	twoStores  = "two processes"
	atOnce     = "each delivery twice at once"
	faults     = "faults"
	smallPages = "pages of one message"
)

var options = map[string][]string{
	"redis":    {encrypted, withheld, twoStores, atOnce, faults},
	"dynamodb": {leased, encrypted, withheld, twoStores, atOnce, faults, smallPages},
}

// line is a delivery. Those with one id are duplicates, unless their amounts differ.
type line struct {
	account, id, step string
	amount            int
}

type program struct {
	kind    string
	seed    uint64
	options []string
	lines   []line
}

func (p program) String() string {
	return fmt.Sprintf("seed %d: %s %q %v", p.seed, p.kind, p.options, p.lines)
}

func (p program) has(option string) bool { return slices.Contains(p.options, option) }

func draw(kind string, seed uint64) program {
	random, p := rand.New(rand.NewPCG(seed, 0)), program{kind: kind, seed: seed}
	for _, option := range options[kind] {
		if random.IntN(2) == 0 {
			p.options = append(p.options, option)
		}
	}
	names := slices.Sorted(maps.Keys(steps))
	for i := range 4 + random.IntN(12) {
		one := line{account: fmt.Sprint("account-", random.IntN(3)), id: fmt.Sprint(i), step: names[random.IntN(len(names))]}
		if i > 0 && random.IntN(3) == 0 {
			one = p.lines[random.IntN(i)]
			one.amount = random.IntN(2) * i
		}
		p.lines = append(p.lines, one)
	}
	return p
}

// books are what a program leaves. Entries and letters are sorted.
type books struct {
	entries, letters []string
	events           map[string][]string
}

func (l line) letter(class dedup.Class) string { return fmt.Sprint(l.id, " ", l.amount, " ", class) }

func (p program) reference() books {
	left, claims := books{events: make(map[string][]string)}, make(map[string]int)
	for _, one := range p.lines {
		if amount, seen := claims[one.id]; seen {
			if amount != one.amount {
				left.letters = append(left.letters, one.letter(dedup.ClassKeyReused))
			}
			continue
		}
		claims[one.id] = one.amount
		entries, err := steps[one.step](one.id, maxAttempts-1)
		switch doomed := one.step == ignoresFailure && p.kind == "dynamodb"; {
		case doomed && p.has(leased): // its handler has succeeded, and can't be booked
			left.letters = append(left.letters, one.letter(dedup.ClassIndeterminate))
		case dedup.ClassOf(err) == dedup.ClassPermanent:
			left.letters = append(left.letters, one.letter(dedup.ClassPermanent))
		case err != nil, doomed:
			left.letters = append(left.letters, one.letter(dedup.ClassExhausted))
		case len(entries) > 0:
			if left.entries = append(left.entries, entries...); p.kind == "dynamodb" {
				left.events[one.account] = append(left.events[one.account], entries...)
			}
		}
	}
	slices.Sort(left.entries)
	slices.Sort(left.letters)
	left.letters = slices.Compact(left.letters)
	return left
}
