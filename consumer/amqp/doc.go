// Package amqp is for programs with their own router on RabbitMQ. It provides a Watermill Subscriber, for use with package
// consumer. It neither loses messages nor redelivers them in a tight loop, keeps the producer's message ID, and reconnects
// automatically.
//
//	sub, err := amqp.NewSubscriber(amqp.Config{
//		URL: "amqp://localhost:5672", Queue: "billing",
//	})
//	router.AddConsumerHandler("billing", "billing", sub, handle).AddMiddleware(billing.Middleware)
//
// # What happens to a message
//
//	queue ─► prefetched ─► handler ──ack──► ack
//	  ▲                      │
//	  │                    nack
//	  │                      ▼
//	  └────── requeue ◄─── delay (it counts against Prefetch, and keeps no handler waiting)
//
// # Batches
//
// With a Batch above 1, a free handler gets the waiting messages together, in one transaction; see package
// consumer. One ack covers the batch, unless an older message is still in flight or delayed: then each is acked
// separately. If a message fails, only that one is requeued, so the others use up none of the queue's delivery
// limit. A redelivery is batched only with other redeliveries, and cannot roll back new messages again. Close ends
// a batch with the messages handled so far, and requeues the rest.
//
// # Lanes
//
// With Config.OrderingKey, each key has a lane. Concurrency lanes run at once, each in order. A nacked message waits in
// its lane with the later ones of its key, and counts against Prefetch. Nothing is requeued singly: when the subscription
// stops, it waits for its handlers and closes the connection, and the server puts all that is unfinished back in order.
//
// It does the same, and connects again, when a message is unfinished after nearly half of AckTimeout. That ends all
// delays. Each such return counts against a delivery limit, for all unfinished messages.
//
// The queue must have x-single-active-consumer and no x-max-priority: see [ErrUnordered]. What can't be checked is assumed:
//
//   - The messages of a key have one priority. Since RabbitMQ 4.0, every quorum queue has priorities.
//   - All readers have OrderingKey, and on a quorum queue the same Prefetch. That queue puts a reader's messages behind
//     those that an earlier reader has returned, and that did not fit into the later one's Prefetch.
//   - AckTimeout is not above the server's consumer_timeout. Since 4.3, the server takes late messages back one by one.
//
// # Guarantees
//
//   - A message is acked at the broker only after its handler acked it. Close, a canceled context and a lost
//     connection never cause an ack.
//   - A nacked message is held for the delay that the consumer requests, as with dedup.RetryAfter, or else for
//     NackDelay, and then requeued or retried in its lane. AckTimeout caps the delay, as does a shorter timeout on
//     the queue if ManagementURL is set.
//   - Close stops consuming, waits for running handlers and their acks, and immediately requeues prefetched and
//     nacked messages.
//   - Headers of every type are read; see [Unmarshal]. A consumer cancellation by the server produces no message.
//   - If ManagementURL is set, the subscriber rejects a stream, and a quorum queue whose delivery limit is reached
//     before MaxAttempts.
//   - The subscriber recovers from a lost connection, a broker restart, a changed password, and a recreated queue
//     or virtual host.
//
// # Not promised
//
// Delivery is at least once. When the connection is lost, the broker immediately redelivers the messages in flight,
// while their handlers continue and can no longer ack. The claim makes the second delivery harmless.
//
// AMQP gives a message no identity or position. Without a message ID from the producer, or an ID in the message
// itself, two deliveries of one message look like two messages.
//
// Without OrderingKey, a requeue or a Concurrency above 1 reorders messages.
//
// Before RabbitMQ 4.3, a quorum queue counts every requeue against its delivery limit, including those caused by a
// shutdown or a database outage; since 4.3 it counts lost connections. RabbitMQ 4 has a default limit of 20: set
// x-delivery-limit to -1 there, as Config.Make does. RabbitMQ 3 has no default limit, and treats -1 as 0.
//
// # Why not Watermill's own adapter
//
// This package reads messages from Watermill's AMQP publishers, with their UUID and metadata. It replaces
// Watermill's subscriber, which at v3.0.2 cannot be configured to give the guarantees above. test/e2e shows each
// problem: Close requeues while the handler runs; a nack, or any header that is not text, requeues immediately,
// thousands of times a second; the message ID is dropped; an empty message is delivered when the server cancels the
// consumer; and a subscription has one message in flight, whatever the prefetch. By default, Watermill's publisher
// does not wait for confirms.
package amqp
