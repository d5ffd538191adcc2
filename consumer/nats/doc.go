// Package nats is for programs with their own router on NATS. It provides a Watermill Subscriber for JetStream, for use with
// package consumer. Its settings neither lose nor replay messages. It keeps the identity that the broker gives a message,
// and derives idempotency keys from it.
//
// Start with [NewSubscriber], which finds or creates a durable pull consumer. Processes with the same durable share
// its messages:
//
//	sub, err := nats.NewSubscriber(nats.Config{
//		URL: "nats://localhost:4222", Stream: "ORDERS", Durable: "billing",
//	})
//	router.AddConsumerHandler("billing", "ORDERS", sub, handle).AddMiddleware(billing.Middleware)
//
// # Guarantees
//
// An OrderingKey changes how messages are pulled and retried: see Order below.
//
//   - A message is acked at the server only after its handler acked it. Close, a canceled context and an unreadable
//     message never cause an ack.
//   - The durable is never deleted, so a restart resumes where the last run stopped. A durable whose settings would
//     lose, replay or parallelize messages is rejected with an error that names them.
//   - A nacked message is redelivered after the delay that the consumer requests, as with dedup.RetryAfter, or else
//     after NackDelay. Its worker is free meanwhile.
//   - A worker pulls one message, or one Batch, only when it is idle. No message uses up its AckWait in a buffer,
//     and a killed process holds only its messages in flight.
//   - A handler that runs longer than AckWait keeps its message: the subscriber reports it as in progress.
//   - Close waits for running handlers and for their acks to reach the server. Messages that no handler has seen
//     are returned immediately.
//   - A message's UUID is never empty, whatever the producer, and no header can forge the server's coordinates. See
//     [Unmarshal].
//   - A Conn that the caller passed stays open.
//
// # Batches
//
// With a Batch above 1, messages for a consumer from consumer.New share transactions. The available messages are
// pulled in one round trip and acked together; a single message is handled without waiting for more. A message that
// fails is handled on its own. The messages after it are reported as in progress until HandlerTimeout expires, and
// then returned to the server. The messages of a killed process, up to Concurrency times Batch, are redelivered
// after AckWait.
//
// # Order
//
// With an OrderingKey, the messages of one key are handled in stream order, and up to Concurrency keys at once. A
// nacked message is retried in this process, and delays only its key. Unfinished messages, at most MaxAckPending, are
// kept in memory and reported as in progress. One whose handler hangs long after its consumer's HandlerTimeout is retried.
//
// One subscription at a time reads the durable: the one that the server has pinned. The others stand by. One takes
// over at once after a clean stop, and within 1.5 times the durable's PinnedTTL after a kill or a freeze. A new
// durable has a PinnedTTL of 10 s, or AckWait if that is shorter, but at least 1 s.
//
// After a takeover, a reconnect or a missed delivery, the reader resets the durable to its oldest unacked message.
// Later ones that were acked are redelivered, unless the stream has deleted them. A consumer drops them as duplicates.
// A handler without one runs them again, so its subscription reads at most MaxAckPending past that message.
//
// [NewSubscriber] refuses a server before NATS 2.14, a missing right to reset or unpin the durable, a limited
// MaxDeliver, and a durable that lacks a pinned priority group. It never changes an existing durable's settings.
//
// # Not promised
//
// Delivery is at least once. If a handler exceeds HandlerTimeout, the server delivers the message to a second
// worker while the first is still running. A lost ack also causes a redelivery. The claim makes these duplicates
// harmless. The subscriber does not interrupt a slow handler.
//
// The server stores the durable's position. Deleting the durable, or using a new name, delivers the whole stream
// again; the retention of claims must cover that.
//
// This package does not create the stream: its owner chooses retention, storage and duplicate window.
//
// # Why not Watermill's own adapters
//
// This package reads messages from Watermill's NATS publishers, with their UUID and metadata. It replaces
// Watermill's subscribers, which at v2.1.3 cannot be configured to give the guarantees above. test/e2e shows each
// problem:
//
//   - pkg/nats acks the messages in flight at Close unless ManualAck is set; with ManualAck it misses the acks of
//     handlers that finish after Close. It deletes the durable that it created. It supports only push consumers: up
//     to MaxAckPending messages are buffered in one process, where they use up their AckWait and are then delivered
//     twice. Its Close drains the caller's connection, and closes a channel that it may be sending on.
//   - pkg/jetstream buffers 500 messages in the same way, crashes the process on a header
//     with two values, and crashes it when the context of a subscription ends while
//     messages come in.
package nats
