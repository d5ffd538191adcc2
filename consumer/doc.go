// Package consumer wraps Watermill handlers so that each message takes effect once.
//
//	billing, err := consumer.New(st, consumer.Config{
//		Name: "billing",
//		Key:  consumer.Metadata("order_id"),
//	})
//	router.AddConsumerHandler("billing", "orders", sub, handle).AddMiddleware(billing.Middleware)
//
// Give each handler its own consumer. Also set [Config].Fingerprint, so that a reused key is not mistaken for a
// duplicate. Run a sweeper ([NewSweeper]): without one, claims are never deleted and the tables keep growing.
//
// # What happens to a message
//
//	           take            handle             commit    ack
//	message ─► BEGIN, claim ─► handler, guards ─► COMMIT ─► ack
//	            │     │           │                 │
//	         no key   │         error            unknown ─► nack, not counted
//	            ▼     │           ▼
//	      dead letter │        rolled back, counted ─► nack
//	                  │           └─ last attempt or Permanent: dead letter, ack
//	                  └─ held ─► completed: ack · in flight: hold, then nack
//	                             other fingerprint, failed before: dead letter, ack
//
// # Batches
//
// Messages can share a transaction, which is several times faster: set Batch on the subscriber, and perhaps use
// [Consumer.HandleAll]. They go one by one wherever a batch could change their effects, and one log line says why.
// "Batches" in docs/consumers.md has the steps, and what differs in a batch.
//
// # Guarantees
//
//   - The claim, and everything that the handler writes in the transaction of its context,
//     commit together or not at all. A redelivery after COMMIT does not run the handler.
//   - A message is acked only after COMMIT, or after it was stored as a dead letter, or when
//     its intent has taken effect before.
//   - Messages that the handler returns, or publishes through package outbox, are stored in the transaction
//     and published if and only if it commits.
//   - An outage of a database (even of another one that the handler uses), a shutdown, a lost COMMIT or a busy claim
//     does not count as an attempt. docs/consumers.md#outages says which errors are outages.
//   - A waiting message holds no database connection, except for up to 50 ms after a fast handler.
//   - No key, payload or fingerprint is logged, passed to [Config.OnEvent], or put into a span of
//     [Config.Tracer].
//
// # Effects outside the database
//
// A payment or an email can't be part of a transaction. Use [NewLeased] for handlers with such effects:
//
//	message ─► record, lease ─► handler ─► record and [Settle]'s writes, one transaction ─► ack
//	                │ held                     ▲
//	                └─ owner died ─► recovery path: repeat · reconcile · park · abandon
//
// In a leased consumer:
//
//   - No transaction is open while the handler runs. A process that has lost its lease can't record a
//     result: the writes that it passed to [Settle] are discarded.
//   - The [Recovery] decides what happens after an unknown outcome. No recovery path retries blindly, and
//     only [Abandon] acks a message without an effect or a dead letter.
//   - A shutdown or a database failure during the handler also leaves the outcome unknown, so it can lead
//     to a dead letter.
//
// # Compensation
//
// A message that undoes an intent may arrive before the intent's own message, or after that has failed.
// [Consumer.Forestall] and [Leased.Forestall] check whether there is an effect to undo and, if not, prevent
// the intent from running later.
//
// # Not guaranteed
//
//   - Effects outside the database in a handler of [New] are repeated when the process dies
//     between them and COMMIT.
//   - Order: depending on the broker, later messages can overtake one that is held or nacked.
package consumer
