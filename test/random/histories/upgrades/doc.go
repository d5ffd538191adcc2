// Package upgrades checks that a program keeps its results when only its library is upgraded.
//
// A story (draw.go) has a program (package shop), and what its producers send (message.go). The program is built with a release
// and with the new library (build.go). The story is played twice (play.go), on a real Postgres with a stream in it as the
// broker (bed.go), and with a model of a payment provider (bank.go). The first time, the release runs alone, and upgrades and
// rollbacks only restart it. The judge (judge.go) knows the producers' intents, and nothing of the library:
//
//   - Each consumer must have booked each of its intents once, and each payment must be charged once.
//   - The same messages must be left as dead letters or waiting rows as with the release alone.
//
// Only the last release has to pass. Intents that the release alone gets wrong are taken out of the story. If that does not
// make its books right, the history is left out. A broken one is printed with its seed, and the shortest of each kind is shrunk:
//
//	make histories ARGS='-from RELEASE -histories 1000'
//	make histories ARGS='-from RELEASE -v -replay "consumer billing; send o1; upgrade all migrate; send o2 event_type alias"'
//
// # This tree alone
//
// A comparison can't show what both runs get wrong. So with -alone, and with -from a commit that has this tree's library, each story
// is played once and judged by what its program asks for (reading.go). No message is taken out, and the judge (alone.go) reports:
//
//	surplus   a booking or a charge that the program has not asked for
//	vanished  a message that has neither its effect nor a dead letter, or a booking that is not paid
//	stalled   services that don't come to rest, or a message or saga that is retried without end
//
// A dead letter, a message behind one, a parked saga and a refused start are always right.
//
//	make histories ARGS='-alone -histories 1000'
//
// # What is left out
//
// Services change only at rest, and none is killed; see test/compat/upgrade for that. There is no relay, no operator, and no other store
// or broker.
package upgrades
