// Package outbox is for programs that publish events, above all those without a service. It publishes messages if and only
// if the transaction that appended them commits, in commit order for each ordering key.
//
//	handler ── Append / Publisher ──► unit of work ── COMMIT ──► outbox ◄── Relay ──► Sink ──► broker
//
// # Writing
//
// A handler of package consumer returns its messages or passes them to a [Publisher], which finds the
// handler's transaction in each message's context. Watermill's cqrs buses are transactional on a
// Publisher without changes. Code that does not use Watermill or claims calls [Append] with its own
// transaction. On pgx, a handler's messages are sent with the COMMIT, at no extra round trip.
//
// # Publishing
//
// A [Relay] publishes committed messages. The outbox is partitioned into buckets, which any number of
// relays in any number of processes can share. Each bucket is leased to one relay at a time:
//
//	free ──take──► owned ──► window ──► page ──► sink ──► confirmed ──► cursor saved
//	  ▲              │          ▲                  │                        │
//	  │              │          └── next page ◄─────────────────────────────┤
//	  └──hand over───┴── lease lost: nothing more is written ◄── fenced ────┘
//
// A window holds the messages committed between two database snapshots, and is published in order of
// message number. As a result, a late commit is never skipped, unrelated transactions cause no delay,
// and a message follows every message of its key that its transaction could see.
//
// The relay works in rounds. Each saves the cursors of the windows that were finished since the last, and reads the next windows of all
// idle buckets together. Under a steady stream, rounds are 20 or 40 ms apart.
//
// A commit wakes the relays of its own process, and those of others if the store is a [store.Listening]. Relays also
// poll, so a wake-up that is lost delays a message by at most [RelayConfig].PollMax.
//
// # Tracing
//
// A message's headers carry the trace context of the code that appended it. If that code has a recording OpenTelemetry
// span, the message gets a child span from the same provider. With [RelayConfig].Tracer, each publish attempt adds a
// span below that. The message's consumer continues the trace. Spans contain no key, ID or payload.
//
// # Guarantees
//
//   - No message is lost: the cursor passes a message only after the sink has confirmed it or it has
//     been parked in the database.
//   - Messages with the same ordering key are published in commit order, provided that their transactions lock the
//     same row before appending, or set LockKey. A message that can't be published blocks only its own key.
//   - After a crash, at most one page per bucket is published again. Sinks that deduplicate, such as
//     package jetstream, remove those duplicates too.
//   - A broker outage marks no message dead and counts no attempt.
//   - No database transaction is open during calls to the broker.
//
// # Not promised
//
//   - Order across keys, or among messages without a key.
//   - Order of a message that an operator skipped and then retried.
//   - Deduplication by ID: two transactions that append the same ID store two messages.
//
// Operators list, retry, skip, drop and edit parked messages through [store.Operator], which the stores
// implement. Changes are recorded in the audit trail.
//
// docs/outbox.md has the reasons for this design, and the tables on Postgres.
package outbox
