// Package world plays the life of a mall at random, in simulated time, with an operator who does what oncebox advises.
// `make world` runs it. A history is a story in words, in which any verb can follow any other:
//
//	open mall paying; send o1 broken; drop billing; rebuild billing
//
// The files follow a story:
//
//	verbs.go      every verb with its words, and how a story is drawn: start here
//	world.go      plays a story: time and outages. end.go mends all, and asks for the verdict
//	process.go    starts, stops and kills the processes of a database
//	program.go    the mall's services. deploy.go changes them. loops.go has the program's own loops
//	producers.go  what comes from outside. bank.go is the payment provider, neighbour.go another shop on its account,
//	              and refusals.go a broker that refuses events
//	operator.go   follows `oncebox stuck`. payments.go and restore.go have the longer procedures
//	ledger.go     what is owed, by the story alone
//	judge.go      compares that with the books and the bank, events.go with the broker, and letters.go with the operator's work
//	exemptions.go what the manual does not promise, and to which messages that applies
//
// Package site has the servers, in memory or real. Package blind tests the judge. A seed fixes the story, but not the schedule of
// goroutines. So a failure may need several replays.
package world
