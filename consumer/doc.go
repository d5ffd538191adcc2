// Package consumer is for programs that run a Watermill router without a service. It makes each of their messages take effect
// once. For a new program, start with [github.com/oncebox/oncebox], which sets up consumers for you.
//
//	billing, err := consumer.New(st, consumer.Config{
//		Name: "billing",
//		Key:  consumer.Metadata("order_id"),
//	})
//	router.AddConsumerHandler("billing", "orders", sub, handle).AddMiddleware(billing.Middleware)
//
// The consumer stores a claim on the message's key in a transaction of the store st. The handler must write in that
// transaction, which it gets from postgres.TxFrom(msg.Context()).
//
// # Where to start
//
//   - [New] makes a consumer. Give each handler its own, and add it with [Consumer.Middleware].
//   - [Metadata] or [JSONFields] finds the key. The key identifies the intent: the operation that a message asks for.
//   - [JSONFingerprint] keeps a reused key from being mistaken for a duplicate.
//   - [NewSweeper] deletes old claims. Without a sweeper, the tables keep growing.
//   - Package loop is for any other client.
//   - [NewLeased] is for effects outside the database, and [Consumer.Do] for work that comes without a message.
//
// The examples of New, Middleware, Do and NewSweeper run without a server. docs/watermill.md has the rules for routers.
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
// docs/consumers.md#batches has the steps, and docs/batches.md what differs in a batch.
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
//     does not count as an attempt, and outer middleware does not see it. docs/consumers.md#outages says which errors are outages.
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
//   - Order: depending on the broker, later messages can overtake a message that is held or nacked. docs/flow.md
//     shows how to keep order.
package consumer
