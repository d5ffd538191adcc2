package main

import "github.com/oncebox/oncebox/test/random/rig/script"

type (
	story = script.Story
	step  = script.Step
	words = script.Words
)

func parse(text string) (story, error) { return script.Parse(text, verbs) }
