// Package script has the form in which histories are drawn, printed, replayed and shrunk.
package script

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig"
)

// Story is what happens in a history. A step that does not apply, such as the stop of what does not run, does nothing. So
// any part of a story is a story.
type Story []Step

// Step is written as in "start A hold Frozen".
type Step struct {
	Verb, Name string
	Words
}

// Words say how a step is done.
type Words []string

// Has reports whether a word is among them.
func (w Words) Has(word string) bool { return slices.Contains(w, word) }

// HasAny reports whether one of some words is among them.
func (w Words) HasAny(some ...string) bool { return slices.ContainsFunc(some, w.Has) }

// Without returns a copy that lacks some words.
func (w Words) Without(some ...string) Words {
	return slices.DeleteFunc(slices.Clone(w), Words(some).Has)
}

// With returns a copy that ends in some words.
func (w Words) With(some ...string) Words { return append(w.Without(some...), some...) }

// OneOf returns the first of the choices that is among the words, or else usual.
func (w Words) OneOf(usual string, choices ...string) string {
	if i := slices.IndexFunc(choices, w.Has); i >= 0 {
		return choices[i]
	}
	return usual
}

func (s Step) String() string {
	return strings.TrimSpace(s.Verb + " " + s.Name + " " + strings.Join(s.Words, " "))
}

func (s Story) String() string {
	texts := make([]string, len(s))
	for i, one := range s {
		texts[i] = one.String()
	}
	return strings.Join(texts, "; ")
}

// Parse reads a story as it is printed. Each of its verbs must be a key of verbs.
func Parse[T any](text string, verbs map[string]T) (s Story, _ error) {
	for part := range strings.SplitSeq(text, ";") {
		verb, rest, _ := strings.Cut(strings.Join(strings.Fields(part), " "), " ")
		name, rest, _ := strings.Cut(rest, " ")
		if _, known := verbs[verb]; !known {
			return nil, fmt.Errorf("step %q: unknown verb", part)
		}
		s = append(s, Step{verb, name, strings.Fields(rest)})
	}
	return s, nil
}

// Shrink returns a story that is still wrong, and from which no single step or word can be taken away.
func Shrink(s Story, wrong func(Story) bool) Story {
	return rig.Shrink(s, wrong, withFewerSteps, withFewerWords)
}

func withFewerSteps(s Story) (all []Story) {
	for i := range slices.Backward(s) {
		all = append(all, slices.Delete(slices.Clone(s), i, i+1))
	}
	return all
}

// withFewerWords takes a word from all steps, or from one.
func withFewerWords(s Story) (all []Story) {
	for i, one := range s {
		for _, word := range one.Words {
			everywhere, here := slices.Clone(s), slices.Clone(s)
			for j := range everywhere {
				everywhere[j].Words = s[j].Without(word)
			}
			here[i] = everywhere[i]
			all = append(all, everywhere, here)
		}
	}
	return all
}
