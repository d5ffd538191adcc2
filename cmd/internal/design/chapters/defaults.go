package chapters

import "time"

// Defaults of packages consumer and webhook. A test keeps them equal.
const (
	newKeys        = 100 // within a minute, of one scope
	handlerTimeout = 30 * time.Second
	signedWithin   = 5 * time.Minute
	refusedFor     = 30 * day
	sweptEvery     = 10 * time.Minute
)

// claimBytes is what a claim takes with its index, as docs/performance.md has it.
const claimBytes = 100

// home is the project's page, manual the folder of its pages, and guide the full runbook.
const (
	home   = "https://github.com/oncebox/oncebox"
	manual = home + "/blob/main/docs/"
	guide  = manual + "operations.md"
)
