// Package kafka is for programs that run their own relay. It publishes an outbox to Kafka. [New] publishes at least once.
// [NewTransactional] publishes exactly once, as seen by consumers that read only committed messages.
//
//	sink, err := kafka.NewTransactional(ctx, kafka.Config{Brokers: []string{"localhost:9092"}})
//	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
//
// Both sinks wait for all in-sync replicas (acks=all) and use idempotent producers, so the client's retries
// are stored once. The Kafka topic must exist. The ordering key becomes the record key, so messages with the
// same key go to the same partition. The ID is in the header that Watermill's subscribers read as the UUID. A
// header "kafka_tombstone" with the value "true" makes the record's value null. Without it, a nil payload is an empty value,
// of which the sink warns if the message has a key. The broker judges the size of a record, after compression.
//
// Kafka rejects whole batches, so one oversized message fails all others in its batch. [Sink] resends each of them in
// its own batch, and uses only that result. [Transactional] first sends what the topics' settings are sure to take, and
// bisects the rest to isolate the message. This makes a topic slow if its max.message.bytes is below the client's batch size of 1 MB, unless
// [Transactional] may read that setting: set kgo.ProducerBatchMaxBytes in Options.
//
// # Failures
//
// Failures are classified by Kafka's error code. A message is marked dead only if it is too large, the broker
// finds it invalid, or its topic name is invalid. A topic blocks its own messages if it is missing, was recreated,
// may not be written to, or has too few in-sync replicas. Anything else, such as a rejected password, is a broker
// outage. Neither kind of outage counts as an attempt. If a permission is missing, the error names it.
//
// # Rounds
//
// A relay hands out the pages of its buckets in rounds. Both sinks send a round through one producer, and [Transactional] in one transaction.
// A message that its topic may refuse is sent apart, through a producer of its bucket. So are the messages of a topic that has spoiled a
// round, for a minute and until one succeeds. A transaction costs the broker as much as hundreds of messages, so pages hold up to
// 10,000 messages unless outbox.RelayConfig sets another size.
//
// # Exactly once
//
// For each of its pages, a transaction has the messages, and a record of their numbers in the bucket's partition of a compacted topic:
//
//	pages ──► begin ─ messages and numbers ─ check ─ commit ──► cursors saved in the database
//	                                                       ╲
//	                                            killed here: the new owner reads the numbers,
//	                                            and does not send those messages again
//
// That partition is also the fence against a former owner that still runs. An owner follows two rules:
//
//  1. At the takeover it commits a marker to the partition. It then reads the committed records before the marker. That read waits for each
//     transaction that is open there, and the owner aborts one of its own bucket by the transactional ID in the record's header.
//  2. Before each commit, once its record of numbers is stored, it checks all between its last record and this one, committed or not. If
//     another owner's marker is there, it aborts and gives the bucket up. The other pages are sent again.
//
// Take a former owner's record of numbers, and a later owner's marker. The partition puts them in an order. If the record is first, the
// later owner waits for its transaction (1), and skips its messages if that commits. If the marker is first, the former owner sees it (2), and
// never commits. A delay between the check and the commit does not matter, because the record's place is fixed by then. Usually the check needs
// no request: if one offset lies between two records of one producer, that is the end of the first one's transaction. Compaction hides nothing
// from these reads: it removes a marker only for a later one, and stops at the oldest open transaction.
//
// If the answer to a commit is lost, the producer is replaced, which ends the transaction. The outcome is whether its record of numbers has committed.
//
// # Not promised
//
//   - Consumers that don't set isolation.level=read_committed also see aborted messages.
//   - After a crash, [Sink] publishes the unsaved page again, with the same IDs.
//   - Order is not preserved across a change in a topic's partition count.
//   - Order is not preserved if a custom Partitioner spreads a key over partitions.
//   - A topic that fails without warning holds up one round, for up to PublishTimeout.
//   - Kafka can't end a transaction that includes a topic with too few in-sync replicas. Until it can, [Transactional] sends
//     nothing else apart for that bucket, such as a very large message.
//   - If the numbers topic or one of its records is deleted while a bucket has a published but unsaved
//     page, that page is published again.
//   - Owners don't fence each other while they use different numbers topics, or if one with fewer than 16 partitions has grown between
//     their takeovers. Stop all relays for such a change.
package kafka
