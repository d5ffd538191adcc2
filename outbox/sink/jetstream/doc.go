// Package jetstream is for programs that run their own relay. It publishes an outbox to NATS JetStream, so that each message
// is stored in its stream exactly once.
//
//	conn, err := nats.Connect(url, nats.ReconnectBufSize(-1), nats.MaxReconnects(-1), nats.IgnoreAuthErrorAbort())
//	js, err := jetstream.New(conn)
//	to, err := sink.New(js, sink.Config{})
//	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{})
//
// The topic is the subject. Headers that control the server (Nats-…) are dropped. Each message carries
// its ID as Nats-Msg-Id, so the server drops duplicates within the stream's duplicate window. If the stream has
// seen that ID on another message, such as the one that a handler has passed on, the Nats-Msg-Id gets a suffix. Headers
// that NATS would refuse or trim are encoded in the header Oncebox-Encoded. Package consumer/nats undoes both.
//
// A relay that takes over a bucket late in that window, or after it, first reads the tail of each stream, to find messages that the
// former owner published without saving its cursor. It starts at the last message recorded with the cursor. If that
// message is no longer at its sequence, because the stream was recreated or rolled back, it starts five minutes before
// the cursor was saved. It also reads the tail before it retries a message whose confirmation was lost that long ago.
//
// Many messages are in flight at once, but only one per ordering key: the next is sent after the
// previous one is confirmed.
//
// # Connection options
//
// Without ReconnectBufSize(-1), the client buffers messages while reconnecting and sends them later, possibly
// after another relay has published them. Without MaxReconnects(-1), it closes the connection permanently
// after two minutes. Without IgnoreAuthErrorAbort, it does so when a server refuses it twice, for example
// during a password change. A closed connection stops the relay with [outbox.ErrClosed].
//
// # Failures
//
// A message is marked dead if it exceeds the size limit of the stream or the server, has more than
// 64 KB of headers, or has a topic that is not a valid subject. After any other failure, messages wait:
//
//   - One topic waits if its subject is forbidden, or its stream is missing, full with Discard: new,
//     sealed, overloaded, unresponsive, or has interest retention and no consumer for the subject.
//   - All topics wait if the server or the JetStream API is unreachable, or the relay may not look up streams.
//
// # Not promised
//
//   - A process that is frozen mid-page for longer than half the duplicate window may duplicate its in-flight
//     messages when it resumes.
//   - Two messages of an outbox with the same ID and topic count as one: the server keeps the first.
//   - If the first message with an ID is deleted or can't be read, the sink can't tell whose it was. After a takeover
//     or a lost answer it takes it for its own, unless the message is redriven or has the ID of its cause. At other
//     times it sends the message again.
//   - A stream in another account can't be read, so after its duplicate window, messages published
//     without saving the cursor are published again. The sink logs a warning.
//   - A message deleted from the stream before the tail is read (by its limits, manually, or by an ack
//     that deletes) is published again. The exception is a message removed by a per-subject limit, so
//     that an old value never follows a newer one.
package jetstream
