package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/differential/rig"
)

// story is what happens in a history. A step that does not apply, such as the stop of what does not run, does nothing. So
// any part of a story is a story.
type story []step

// step is written as in "start A hold Frozen".
type step struct {
	verb, name string
	words
}

type words []string

func (w words) has(word string) bool { return slices.Contains(w, word) }

func (w words) hasAny(some ...string) bool { return slices.ContainsFunc(some, w.has) }

func (w words) without(some ...string) words {
	return slices.DeleteFunc(slices.Clone(w), words(some).has)
}

func (w words) with(some ...string) words { return append(w.without(some...), some...) }

// oneOf returns the first of the choices that is among the words, or else usual.
func (w words) oneOf(usual string, choices ...string) string {
	if i := slices.IndexFunc(choices, w.has); i >= 0 {
		return choices[i]
	}
	return usual
}

func (s step) String() string {
	return strings.TrimSpace(s.verb + " " + s.name + " " + strings.Join(s.words, " "))
}

func (s story) String() string {
	texts := make([]string, len(s))
	for i, one := range s {
		texts[i] = one.String()
	}
	return strings.Join(texts, "; ")
}

func parse(text string) (s story, _ error) {
	for part := range strings.SplitSeq(text, ";") {
		verb, rest, _ := strings.Cut(strings.Join(strings.Fields(part), " "), " ")
		name, rest, _ := strings.Cut(rest, " ")
		if verbs[verb] == nil {
			return nil, fmt.Errorf("step %q: unknown verb", part)
		}
		s = append(s, step{verb, name, strings.Fields(rest)})
	}
	return s, nil
}

// shrink returns a story that is still wrong, and from which no single step or word can be taken away.
func shrink(s story, wrong func(story) bool) story {
	return rig.Shrink(s, wrong, withFewerSteps, withFewerWords)
}

func withFewerSteps(s story) (all []story) {
	for i := range slices.Backward(s) {
		all = append(all, slices.Delete(slices.Clone(s), i, i+1))
	}
	return all
}

// withFewerWords takes a word from all steps, or from one.
func withFewerWords(s story) (all []story) {
	for i, one := range s {
		for _, word := range one.words {
			everywhere, here := slices.Clone(s), slices.Clone(s)
			for j := range everywhere {
				everywhere[j].words = s[j].without(word)
			}
			here[i] = everywhere[i]
			all = append(all, everywhere, here)
		}
	}
	return all
}
