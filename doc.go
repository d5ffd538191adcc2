// Package oncebox is for anyone who writes a Go service that consumes messages. It makes each message take effect once,
// however often it is delivered.
//
// It stores a claim on the message's key in the same database transaction as the handler's writes. Both commit, or neither
// does. A message whose key is already claimed is acked without running the handler.
//
//	type OrderPlaced struct {
//		OrderID string `json:"order_id" once:"key"`
//		Cents   int64  `json:"cents" once:"same"`
//	}
//
//	s := oncebox.New(oncebox.Postgres(dsn), oncebox.Config{Broker: kafka.Broker{Addresses: "localhost:9092"}})
//	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
//		if _, err := tx.Exec(ctx, `INSERT INTO invoice VALUES ($1, $2)`, o.OrderID, o.Cents); err != nil {
//			return err
//		}
//		return oncebox.Publish(ctx, "invoices", Invoiced{o.OrderID})
//	})
//	err := s.Run(ctx)
//
// # Where to start
//
//   - [New] makes a service from a database, such as [Postgres], and a broker.
//   - [Handle] adds a handler that writes to the database.
//   - [Publish] sends an event from a handler, if its transaction commits.
//   - [Service.Run] checks the configuration, and runs the service until it is stopped.
//
// Later you may need:
//
//   - [HandleLeased] for an effect that can't be rolled back, such as a payment or an email
//   - [Service.Endpoint] for HTTP requests with an Idempotency-Key
//   - [Service.Configure] for retries, concurrency and batches. The page [docs/settings.md] lists every setting of
//     [Config] and [Settings], with its default and unit
//
// The [manual] leads from here to production. Its tutorial, docs/service.md, builds a shop with these names.
//
// # Tags
//
// The struct tag "once" holds one or more of these words, separated by commas. It works in nested structs too.
//
//	key            the field identifies the operation. Several fields make one key: strings, integers or UUIDs
//	same           the field must be equal in all messages with one key; another value is dead-lettered
//	nofingerprint  the type has no such field: any message with a known key is a duplicate
//	order          messages with equal values are published and handled in order
//	version        an integer or a time; a message is skipped if a later version with its "order" value was applied
//	was=NAME       the member has had this name before; its keys, fingerprints and versions stay
//	-              the tags within the field don't count
//
// Generated types have no tags; see [Describe]. docs/types.md has the rules for types.
//
// # The parts
//
// A service is a thin layer on these packages, which work without it:
//
//   - [github.com/oncebox/oncebox/consumer]: the Watermill middleware, and subscribers with safe settings
//   - [github.com/oncebox/oncebox/outbox]: messages that are published if and only if their transaction commits
//   - [github.com/oncebox/oncebox/dedup], [github.com/oncebox/oncebox/dedup/provider]: the rules for keys and errors;
//     idempotency keys for payment providers
//   - [github.com/oncebox/oncebox/consumer/webhook], [github.com/oncebox/oncebox/consumer/httpguard]: webhooks, and
//     HTTP requests with an Idempotency-Key
//   - [github.com/oncebox/oncebox/saga], [github.com/oncebox/oncebox/jobs]: steps with compensations; scheduled runs
//   - [github.com/oncebox/oncebox/metrics], [github.com/oncebox/oncebox/health], [github.com/oncebox/oncebox/console],
//     [github.com/oncebox/oncebox/doctor]: what operators need
//   - [github.com/oncebox/oncebox/store/postgres], [github.com/oncebox/oncebox/migrations]: the store and its tables.
//     [github.com/oncebox/oncebox/store] is what a store implements
//   - [github.com/oncebox/oncebox/shards]: one program for many databases
//
// [github.com/oncebox/oncebox/broker] lists the brokers, [github.com/oncebox/oncebox/consumer/loop] is for a program
// that reads its broker itself, and [github.com/oncebox/oncebox/consumer/consumertest] tests a
// service's handlers under crashes and redeliveries.
//
// [manual]: https://github.com/oncebox/oncebox/blob/main/docs/README.md
// [docs/settings.md]: https://github.com/oncebox/oncebox/blob/main/docs/settings.md
package oncebox
