// Package watermill is for programs that run their own relay. It publishes an outbox through any Watermill Publisher, at
// least once: after a crash, a message may be published again with the same ID.
//
//	sink, err := watermill.New(publisher, watermill.Config{})
//	relay, err := outbox.NewRelay(st, sink, outbox.RelayConfig{})
//
// Each message gets its own Publish call, so that a failure can be attributed to it. Messages with
// different ordering keys are published concurrently.
//
// An outage of the broker or a topic marks no message dead; see Config.IsOutage.
//
// A publisher that returns before the broker has confirmed can lose messages. [New] rejects publishers
// that are known to do so, but can't recognise one behind a decorator.
package watermill
