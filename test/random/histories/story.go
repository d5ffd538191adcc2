package main

import (
	"context"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig/script"
)

type (
	story = script.Story
	step  = script.Step
	words = script.Words
)

// genre is a kind of story with verbs and a judge of its own.
type genre struct {
	draw  func(seed uint64) story
	parse func(text string) (story, error)
	play  func(context.Context, *bed, story) (result, error)
}

// lifecycles is nil in a release without pauses. Its stories begin with the verb opening.
var lifecycles *genre

const opening = "lifecycle"

func isLifecycle(s story) bool { return len(s) > 0 && s[0].Verb == opening }

// occasion is something that happens in a lifecycle, and is counted.
type occasion string

const (
	pauses, kills, startsNow, startsAt           occasion = "pauses", "kills", "start-now", "start-at"
	rebuildsBeside, rebuildsInPlace, republishes occasion = "rebuilds-beside", "rebuilds-in-place", "republish"
)

var occasions = []occasion{pauses, startsNow, startsAt, rebuildsBeside, rebuildsInPlace, republishes, kills}

func parse(text string) (story, error) {
	if lifecycles != nil && strings.HasPrefix(strings.TrimSpace(text), opening) {
		return lifecycles.parse(text)
	}
	return script.Parse(text, verbs)
}
