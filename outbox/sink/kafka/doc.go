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
// bisects the rest to isolate the message. This makes a topic slow if its max.message.bytes is below the client's batch size of 1 MB: set kgo.ProducerBatchMaxBytes in Options.
//
// # Failures
//
// Failures are classified by Kafka's error code. A message is marked dead only if it is too large, the broker
// finds it invalid, or its topic name is invalid. A topic blocks its own messages if it is missing, was recreated,
// may not be written to, or has too few in-sync replicas. Anything else, such as a rejected password, is a broker
// outage. Neither kind of outage counts as an attempt. If a permission is missing, the error names it.
//
// # Exactly once
//
// Each bucket has its own producer, with a transactional ID derived from the outbox and the bucket. A
// transaction contains a page's messages, and a record of their numbers in a compacted topic:
//
//	page ──► begin ─ messages ─ numbers of the round ─ commit ──► cursor saved in the database
//	                                                       ╲
//	                                            killed here: the new owner reads the numbers,
//	                                            and does not send those messages again
//
// A relay that takes over a bucket first fences the former owner: the broker aborts its open
// transaction and refuses its later writes. Before its first page, the new owner connects the bucket's producer, and reads the
// numbers of the last committed transaction. A process that resumes after losing its bucket therefore can't publish.
//
// If the answer to a commit is lost, the outcome is read from the same topic.
//
// A transaction costs the broker as much as hundreds of messages, so pages hold up to 10,000 messages
// unless outbox.RelayConfig sets another size.
//
// # Not promised
//
//   - Consumers that don't set isolation.level=read_committed also see aborted messages.
//   - After a crash, [Sink] publishes the unsaved page again, with the same IDs.
//   - Order is not preserved across a change in a topic's partition count.
//   - Order is not preserved if a custom Partitioner spreads a key over partitions.
//   - With [Transactional], a topic with too few in-sync replicas can block other topics: Kafka can't
//     end a transaction that includes it, so the whole bucket waits.
//   - If the numbers topic or one of its records is deleted while a bucket has a published but unsaved
//     page, that page is published again.
package kafka
