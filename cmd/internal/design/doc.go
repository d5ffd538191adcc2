// Package design models how a system makes each intent take effect once: which operations can be repeated, what a
// duplicate would cost, and how each recovers from a crash.
//
//	program  ──┐
//	running  ──┼─► Facts ──► Merge ──► Plan ──► chapters ──► document
//	answers  ──┘
//
// The readers of a program, a database and an answer file each return [Facts], and every fact carries its sources. A
// contradiction between sources becomes a [Finding].
package design
