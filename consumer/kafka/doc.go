// Package kafka is for programs with their own router on Kafka. It provides a Watermill Subscriber, for use with package
// consumer. It is configured never to lose or skip a record, keeps the broker's metadata, and stops delivering a partition
// when the group revokes it.
//
//	sub, err := kafka.NewSubscriber(kafka.Config{
//		Brokers: []string{"localhost:9092"}, Group: "billing",
//	})
//	router.AddConsumerHandler("billing", "orders", sub, handle).AddMiddleware(billing.Middleware)
//
// # What happens to a record
//
//	assigned ─► next record ─► handler ──ack──► offset marked ─► committed every CommitEvery
//	                │             │                               and on revocation
//	                │           nack
//	                │             ▼
//	                └── again ◄─ delay          revoked ─► delays end; the running handler is
//	                                            waited for; what it acks is committed
//
// # Guarantees
//
//   - A record's offset is committed only after the handler has acked it and all earlier records of its partition.
//   - A group without an offset starts at the oldest record. The same holds for a new partition, a recreated topic,
//     and an offset that is past retention.
//   - If the worker lacks a permission, Subscribe returns an error that names it.
//   - Without Concurrency, the records of a partition are handled one at a time, in order; partitions are handled
//     concurrently. A nacked record is redelivered in place, after the delay that the consumer requests or else after
//     NackDelay.
//   - When a partition is revoked, its deliveries stop, a pending delay ends, and a running handler gets
//     RevokeTimeout to finish. Acks within that time are committed. Later acks are not, and the new owner's
//     delivery is a duplicate.
//   - The group may include members that use other clients, as during a rolling migration from watermill-kafka.
//     Partitions are then assigned by a strategy that all members support.
//   - When a member learns that the group has declared it dead, the contexts of its messages are canceled and their
//     acks are not committed.
//   - Only committed records of transactions are delivered.
//   - A message's UUID is never empty, whatever the producer, and no header can forge the broker's coordinates. See
//     [Unmarshal].
//   - Close waits for running handlers, and commits what they ack.
//
// # Lanes
//
// With Config.Concurrency, each record key has a lane. Many lanes run at once, each in order, and a nacked record waits
// in its lane with the later ones of its key. The committed offset is that of the oldest unfinished record, so the next
// owner of a partition reads again what was finished above it; a consumer acks that as duplicates. Until a consumer that
// enforces its claims has answered, reading stops Buffer records above that offset.
//
// After 32 different records have failed without a success in between, one new record starts in each NackDelay, and one
// retry in every five, until one succeeds.
//
// # Batches
//
// With Config.Batch, the waiting records of a partition share a transaction, in order. If one fails, the
// transaction is rolled back. The records before it are handled again as a batch; the failed record is then
// delivered on its own until it is acked or dead-lettered; only then do later records follow. On revocation or
// Close, a batch ends after the running handler, and both its transaction and its offsets are committed.
//
// # Not promised
//
// Delivery is at least once. A crash redelivers the records of the last CommitEvery, and a rebalance those whose
// handlers took too long. The claim makes these duplicates harmless. A failing record blocks its partition, or
// its lane, until the consumer dead-letters or defers it.
//
// While a rebalance waits for a handler, the member's other partitions continue with the records already fetched.
//
// A group without members loses its offsets after the broker's offsets.retention.minutes, a week by default, and
// then restarts at the oldest record. The retention of claims must cover everything that is still in the topic.
//
// # Why not Watermill's own adapter
//
// This package reads messages from Watermill's Kafka publishers, with their UUID and metadata. It replaces
// Watermill's subscriber, which at v3.0.6 cannot be configured to give the guarantees above. test/e2e shows each
// problem:
//
//   - It drops an ack that arrives during a rebalance, so messages in flight are handled twice.
//   - Its nack loop ignores the group: after the partition has moved, both members keep handling the record.
//   - By default it starts at the newest record, so a new group misses existing records, and it gives records from
//     other producers no UUID.
package kafka
