// Package webhook is for programs that other systems notify. It receives webhooks over HTTP, stores each event once in the
// outbox, and only then acknowledges it.
//
//	ingest, err := webhook.New(st, webhook.Config{
//		Name:   "stripe",
//		Topic:  "payments",
//		Sender: webhook.Stripe(os.Getenv("STRIPE_WEBHOOK_SECRET")),
//	})
//	http.Handle("/webhooks/stripe", ingest)
//
// # What happens to a request
//
//	request ─► body ─► signature ─► events ─► claim + outbox row ─► COMMIT ─► 200
//	            │          │          │              │
//	        too large   is wrong    no id,     held: was stored before ─────► 200
//	            ▼          ▼       unreadable  in flight, store down or slow ► 503
//	           413        401         ▼
//	                                 400
//
// A relay publishes the events from the outbox. Consumers deduplicate them with the key
// consumer.Metadata([HeaderID]).
//
// # Guarantees
//
//   - An event gets 2xx only after this request or an earlier one has committed it. Otherwise it gets an error
//     status, so that the sender can retry.
//   - While the database is unavailable a request waits for it, up to [Config.Timeout].
//   - An event is stored once, however often and late the sender redelivers it: [New] rejects a retention that does
//     not exceed [Sender.Resends].
//   - Each event of a batch has its own claim. A retry stores only the events that are still missing.
//   - The payload is what the sender sent, byte for byte. [GitHub], [Meta] and [Mollie] document exceptions.
//   - No content is trusted until the signature is verified on the raw body. Responses and logs contain no ID,
//     payload or secret.
//
// # Not promised
//
//   - Order: senders guarantee none. [Config.OrderingKey] preserves the order in which events were stored.
//   - One event per change: some senders report one change twice, under two IDs. Some [MicrosoftGraph]
//     notifications have no ID, and are stored on every delivery.
//   - Authenticity of an ID, type or scope that appears only in a header: most signatures cover only the body. An
//     attacker who has captured a request can resend it under another ID.
//   - Replay protection beyond [Config.Retention]: most signatures never expire, so a captured request is accepted
//     again once its claim is deleted.
//
// A [Sender] holds the rules of one sender. For a sender without a function in this package, build one from [HMAC]
// or [Token], [OneEvent] or [List], and a [Challenge]. Symmetric Standard Webhooks signatures are verified with
// that project's module. All others use the standard library, because the senders' modules are full API clients.
//
// docs/webhooks.md lists the headers that a proxy must pass on.
package webhook
