// Package engine makes each intent take effect once. It works on the interfaces of package store, and imports nothing of
// Watermill, a broker's client or HTTP.
//
// An entrance describes a message or a call in an [Input], and gets its [Outcome].
//
//	router, service ─────────────┐                      ┌─ [Transactional] one message or a batch   ─┐
//	Do, Perform, jobs, sagas ────┼─► Input ─► admit ─► ─┼─ [Leased]        an effect outside         ├─► store
//	HTTP guards ─────────────────┘                      └─ [Endpoint]      a request and its answer ─┘
//
// # The main promise
//
// A handler's writes commit once for each intent, and no message is acked while its work is still to be done. Observe mode is
// the exception: it runs every message. input.go and delivery.go have the types. Then read four files in order:
//
//  1. admit.go is the door. It asks the entrance for the message's [Identity], and identity.go turns that into a claim.
//  2. transactional.go has attempt. It begins a transaction and takes the claim in it, runs the handler in the same
//     transaction, and commits. So the writes never commit without the claim, and a second run finds that claim.
//  3. verdict.go has decide, which judges a claim that exists already: a duplicate, busy, or a reused key.
//  4. failure.go has endFailed, which counts a failure or finds that it is not the message's fault.
//
// outcome.go lists every reason for an ack, of all three state machines. stages.go lists what can hold a message back.
//
// The engine relies on two things outside it. A store commits a claim and the writes atomically; package store/storetest checks
// that. And [Input].Run returns nil only if the handler has succeeded; consumer/guard.go checks that for Watermill's middleware.
//
// # The three state machines
//
// They fail differently, so each has its own loop.
//
//	transactional.go  handle  with batch.go, yield.go, claimahead.go and lineage.go
//	leased.go         handle  take.go gets the record, lease.go keeps it, settle.go ends it, recovery.go is for unknown
//	                          outcomes; with ledger.go, answer.go, owed.go, recipient.go and call.go
//	endpoint.go       serve   has the records of a leased consumer, and no lease; with flight.go
//
// # What they share
//
//	deferral.go   a failed message waits in the store, and the later ones of its ordering key behind it
//	unhandled.go  messages without a handler, or that can't be read
//	version.go    a message is skipped if a later version of its entity was applied
//	window.go     keys that count for a time from the first copy
//	keptkey.go    a stored message keeps a key that came from its context
//	group.go      the keys of a group of cqrs handlers
//	crashloop.go  messages that kill their process
//	expiry.go     claims that may have been swept
//	restore.go    claims that a restore may have lost; package age decides for both
//	redrive.go    copies of dead letters
//	forestall.go  a compensation that overtakes its intent
//	command.go    a saga's command that is refused, and what must wait for another message
//	isolation.go  the isolation level of a handler
//	observe.go    verdicts that are reported, and not enforced
//	observed.go   what Enforce makes of the messages that an observer has had
//	retry.go      delays, and the breaker for an outage of the store
//	bounded.go    deadlines for questions to the store
//	cutoff.go     whether this process can use the store
//	roles.go      what a store can do
//	core.go       the configuration, and how other packages reach the engine of a consumer
//
// event.go, trace.go, log.go and report.go tell operators what has happened. Package feedback is what subscribers and the
// engine tell each other, and package retrier takes deferred messages from the store.
package engine
