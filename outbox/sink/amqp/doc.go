// Package amqp is for programs that run their own relay. It publishes an outbox to RabbitMQ, at least once: after a crash or
// a lost connection, a message may be published again with the same message ID.
//
//	sink, err := amqp.New(amqp.Config{URL: "amqp://localhost:5672"})
//	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
//
// A message counts as published when the broker has confirmed it without returning it:
//
//	page ──► publish (mandatory, persistent) ──► confirmed ────────────► published
//	                                        ├──► returned, confirmed ──► waits: no queue takes it
//	                                        ├──► nacked ───────────────► waits: a queue refuses it
//	                                        └──► channel closed ──► again, on a channel of its own:
//	                                                                  whose fault is it?
//
// With [Config].AllowUnroutable, a message that no queue takes counts as published.
//
// If a queue or exchange is missing, a queue is full or a permission is missing, the topic's messages wait
// for an operator to fix it, and no attempt is counted. A message is marked dead only if it is too large, its
// headers exceed one frame (128 KB with default server settings), or the broker rejects one of its headers.
//
// A full queue with a length limit confirms new messages and drops its oldest, unless x-overflow is set
// to reject-publish. If one of an exchange's queues refuses a message, the others still receive it, and
// get another copy with each retry.
//
// Only one message per ordering key is in flight at a time, so the queue receives them in order. To
// consume them in order too, allow one consumer at a time with x-single-active-consumer.
//
// # Message format
//
// The ID is sent in the message-id property, and in the header that Watermill's subscribers read as the UUID. The
// headers amqp_content_type, amqp_correlation_id and amqp_type become the corresponding properties. Other headers that
// begin with amqp_ are reserved for the broker and are not sent. The ordering key is in the header [HeaderKey].
// [Config].Properties sets the other properties.
//
// # Not promised
//
// AMQP does not deduplicate, so consumers must claim their messages. A connection that the broker has
// blocked for lack of memory or disk counts as a broker outage.
package amqp
