// Package redis is for programs whose broker is Redis. It lets Watermill's own adapter for Redis streams read the entries of
// any producer:
//
//	sub, err := redisstream.NewSubscriber(redisstream.SubscriberConfig{
//		Client: client, ConsumerGroup: "billing",
//		Unmarshaller:                  redis.Unmarshaler{Watermill: redisstream.DefaultMarshallerUnmarshaller{}},
//		MaxIdleTime:                   2 * time.Minute, // must exceed the handler's time
//		DisableIndefiniteInitialBlock: true,            // or Close leaves a connection behind
//	}, logger)
//
// With these settings the adapter is safe to use with package consumer: it acks only entries that a handler has
// acked, and claims those of a dead consumer after MaxIdleTime. With its default unmarshaller, at v1.4.5, it stops
// the subscription permanently at the first entry that Watermill did not publish.
package redis
