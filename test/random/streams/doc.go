// Package streams tests Postgres as the broker, with random producers and faults.
//
// Producers overlap, roll back, and keep transactions open for most of a run. They insert into a topic, and append events for
// it to the outbox. Readers and relays are processes that are killed, frozen and cut off. The last release and watermill-sql's
// subscriber take groups over. The judge compares what the producers have noted with what the readers have handled:
//
//   - Each group gets every committed message and no other, also while older transactions are open.
//   - If one transaction commits before another begins, its messages are handled first. With lanes, and for events, that holds
//     for each key. Repeated deliveries are allowed, and have no order.
//   - No event is in the topic's table twice.
//
// A seed fixes the faults and what each producer writes, but not their timing. For a long run:
//
//	go test ./test/random/streams -v -open 3m
package streams
