// Package repair holds what an operator can do, and what oncebox advises. It takes a store and values, and returns
// values. The command and the console only parse and show, so both have the same rules. Package triage finds the facts.
//
// # Actions
//
// Each [Action] is a struct. Do carries it out, Plan is its dry run, and Arguments is the command that does the same. A
// [LetterAction] has Start in place of Plan, so that a caller can set the pace.
//
//	redrive.go                            the rule by which a dead letter may be redriven
//	release.go book.go resend.go drop.go  the other actions on letters; letters.go runs them all
//	readers.go                            who else gets a redriven message
//	records.go                            how an unknown outcome is resolved, and whether it may be repeated
//	sagas.go deferred.go jobs.go          instances, deferred messages and jobs
//	parked.go outbox.go                   the outbox
//	consumers.go retire.go                pauses and retirement
//	claims.go versions.go sweep.go        forgetting
//	restore.go distrust.go                restores; their sagas are in restoredsagas.go
//	reconcile.go erase.go                 a provider's export, and a person's data; packages compare and erasure carry these out
//	looks.go                              actions that only read
//
// # Advice
//
// An [Advice] names an action, and the [Premise] that a person must see to first. What we print is made from that value, so
// a test can do what we tell a person to do. Start with [ForNeed], in needs.go, for what is stuck. That names a look,
// whose findings go to [ForLetter] or [ForCause] in prospects.go, or to [ForRecord], [ForSagas] or [ForParked].
package repair
