// Package sqlqueue is for programs with their own router, and Postgres as their broker. It provides a Watermill Subscriber
// for the Postgres tables that Watermill's SQL publishers write, for use with package consumer. Its messages can share a
// transaction, and it keeps none open while handlers run.
//
//	sub, err := sqlqueue.NewSubscriber(sqlqueue.Config{Pool: pool, Group: "billing", Batch: 100})
//	router.AddConsumerHandler("billing", "orders", sub, handle).AddMiddleware(billing.Middleware)
//
// The subscriber recognizes two kinds of tables by their columns:
//
//	kind     schema of the publisher   progress                in order   readers
//	stream   DefaultPostgreSQLSchema   a position per group    yes        one process at a time; another takes over
//	queue    PostgreSQLQueueSchema     a mark on each message  no         any number of processes
//
// # What happens to a message
//
//	poll ─► taken, with a lease ─► handler ──ack──► stored with the next poll, within 50 ms
//	                                  │
//	                                nack ─► delayed; in a stream, all later messages wait too
//
// A poll is one short transaction. The table oncebox_reading, in the schema of the messages, records which reader
// holds which messages and until when. The lease is renewed while a handler runs.
//
// # Lanes
//
// With Config.OrderingKey or Config.Buffer, each ordering key of a stream has a lane. Concurrency lanes run at once, each
// in order, and a nacked message waits in its lane with the later ones of its key. Without OrderingKey, the key is the
// one that the outbox has stored with the row. Concurrency alone changes nothing for a stream, and a queue has no lanes.
//
// The group's position is that before the oldest unfinished message, so the next reader reads again what was finished
// above it; a consumer acks that as duplicates. Until a consumer that enforces its claims has answered, reading stops
// Buffer messages above the position. If someone else moves the position, the lanes start again from there.
//
// # Guarantees
//
//   - A message is done only after its handler acked it. A group's position advances only past acked messages.
//   - Messages in flight in one process are not delivered to another, as long as the first can renew its lease.
//   - A program can switch between this subscriber and watermill-sql's at any time: both keep the position in
//     the same table. Nothing is lost, but a message may be delivered to both, as is one that has passed an open transaction.
//   - A message of a stream is read as soon as it has committed, whatever else is open. If one transaction commits before
//     another begins, its messages come first. Those of overlapping transactions may come in either order.
//   - Close waits for running handlers and stores their acks. The remaining messages are released immediately.
//
// # Not promised
//
// Delivery is at least once. If a process is killed, its messages in flight and those it acked in the last 50 ms
// are redelivered after the Lease. A database crash loses the latest acks, since they are committed asynchronously.
// A process that is frozen or disconnected for longer than the Lease may continue with messages that another has
// taken over. The claim makes all these duplicates harmless.
//
// The delays and custom conditions of watermill-sql queues are ignored.
package sqlqueue
