// Package engine makes each intent take effect once. It knows stores, and nothing of Watermill, brokers or HTTP.
//
// An entrance describes a message or a call in an [Input], and gets its outcome. For a message, a nil error means ack.
//
//	middleware, service, Lambda ─┐                      ┌─ [Transactional] one message or a batch ─┐
//	Do, Perform, jobs, sagas ────┼─► Input ─► admit ─► ─┼─ [Leased]        an effect outside       ├─► store
//	HTTP guards ─────────────────┘                      └─ [Endpoint]      a request and its answer ┘
//
// # The main promise
//
// A handler's writes commit once for each intent, and a message is acked only after that, or as a dead letter. To check this,
// read four files in order:
//
//  1. admit.go is the door. It has the [Identity] read once, and identity.go turns that into a claim.
//  2. transactional.go has attempt. It begins a transaction and takes the claim in it, runs the handler in the same
//     transaction, and commits. So the claim exists if and only if the writes do.
//  3. verdict.go has decide, which judges a claim that exists already: a duplicate, busy, or a reused key.
//  4. failure.go has ackOrNack, which counts a failure or finds that it is not the message's fault.
//
// Each way out of handle in transactional.go that returns nil follows a COMMIT, a completed claim, a deferred message that
// is stored, or a dead letter that is stored or that an operator has dropped before.
//
// # The three state machines
//
// They fail differently, so each has its own loop.
//
//	transactional.go  handle  with batch.go and claimahead.go
//	leased.go         handle  take.go gets the record, lease.go keeps it, settle.go ends it, recovery.go is for unknown
//	                          outcomes; with ledger.go, answer.go, owed.go, recipient.go and call.go
//	endpoint.go       serve   has the records of a leased consumer, and no lease
//
// # What they share
//
//	deferral.go   a failed message waits in the store, and the later ones of its ordering key behind it
//	unhandled.go  messages without a handler, or that can't be read
//	version.go    a message is skipped if a later version of its entity was applied
//	group.go      the keys of a group of cqrs handlers
//	crashloop.go  messages that kill their process
//	expiry.go     claims that may have been swept
//	restore.go    claims that a restore may have lost
//	redrive.go    copies of dead letters
//	forestall.go  a compensation that overtakes its intent
//	observe.go    verdicts that are reported, and not enforced
//	retry.go      pauses and delays
//	roles.go      what a store can do
//
// event.go, trace.go, log.go and report.go tell operators what has happened. Package feedback is what subscribers and the
// engine tell each other, and package retrier takes deferred messages from the store.
package engine
