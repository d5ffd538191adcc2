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
//	           take            handle            commit           settle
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
// The transaction is the main cost of a message. Sharing one between messages is several times faster and
// equally safe. There are three optional steps:
//
//  1. Set Batch on the subscriber, as in package consumer/kafka. Handlers need no change and run in sequence.
//  2. Use postgres.Queue for statements whose result is not needed. They are sent with the COMMIT.
//  3. Use [Consumer.HandleAll] to receive all new messages in one call, for a single statement or a COPY.
//
// A batch holds the messages that arrived during the previous batch; it never waits for more. If one message fails,
// the whole batch is rolled back. That message is redelivered alone, and only that delivery counts as an attempt. The
// others are redelivered together, so their effects outside the database are repeated too.
//
// A batch commits early after one second, when its subscriber stops, or after a handler that may have left state for
// the next, such as a setting. Locks are held until the batch ends, and now() is constant within it.
//
// Messages go one by one wherever a batch could change their effects, and one log line says why. Two fields of [Config]
// let a program promise what oncebox can't know: OuterCodePassesThrough and HandlerLeavesNoState. Middleware inside
// [Consumer.Middleware] sees each message, and needs no promise.
//
// # Guarantees
//
//   - The claim, and everything that the handler writes in the transaction of its context,
//     commit together or not at all. A redelivery after COMMIT does not run the handler.
//   - A message is acked only after COMMIT, or after it was stored as a dead letter, or when
//     its intent has taken effect before.
//   - Messages that the handler returns, or publishes through package outbox, are stored in the transaction
//     and published if and only if it commits.
//   - A database failure (even of another database that the handler uses), a shutdown, a lost COMMIT or a
//     busy claim never counts as an attempt and never dead-letters a message.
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
