// Package oncebox makes message consumers take effect once per intent.
//
// Brokers deliver at least once. oncebox claims each message in the same Postgres transaction as the handler's
// writes, so that a redelivery, a duplicate from the producer or a crash at any point never repeats an effect and
// never loses one. An effect outside the database, such as a payment, runs under a lease instead.
//
// The main packages are:
//
//   - [github.com/oncebox/oncebox/consumer]: the Watermill middleware; start here
//   - [github.com/oncebox/oncebox/consumer/consumertest]: tests of your handler under crashes and redeliveries
//   - [github.com/oncebox/oncebox/dedup/provider]: idempotency keys for payment providers, used with their SDKs
//   - [github.com/oncebox/oncebox/consumer/httpguard], [github.com/oncebox/oncebox/consumer/webhook]:
//     HTTP requests and webhooks
//   - [github.com/oncebox/oncebox/saga]: several steps, each at most once, with compensations
//   - [github.com/oncebox/oncebox/jobs]: scheduled functions that run once per time, on any number of machines
//   - [github.com/oncebox/oncebox/shards]: one program for many databases
//   - [github.com/oncebox/oncebox/outbox]: messages that are published if and only if their transaction
//     commits, and the relay that publishes them
//   - [github.com/oncebox/oncebox/consumer/kafka], [github.com/oncebox/oncebox/consumer/nats],
//     [github.com/oncebox/oncebox/consumer/amqp]: Kafka, NATS JetStream and RabbitMQ with safe
//     settings
//   - [github.com/oncebox/oncebox/consumer/redis]: Redis streams, through Watermill's own adapter
//   - [github.com/oncebox/oncebox/consumer/sqlqueue]: Postgres as the broker, on watermill-sql's tables
//   - [github.com/oncebox/oncebox/outbox/sink/kafka],
//     [github.com/oncebox/oncebox/outbox/sink/jetstream],
//     [github.com/oncebox/oncebox/outbox/sink/amqp],
//     [github.com/oncebox/oncebox/outbox/sink/watermill]: the relay's sinks
//   - [github.com/oncebox/oncebox/metrics], [github.com/oncebox/oncebox/health],
//     [github.com/oncebox/oncebox/doctor]: Prometheus metrics, health probes and checks of your settings
//   - [github.com/oncebox/oncebox/console]: a web console for operators
//   - [github.com/oncebox/oncebox/consumer/sealed]: encryption of stored answers
//   - [github.com/oncebox/oncebox/store/postgres]: the store, and the handler's transaction
//   - [github.com/oncebox/oncebox/migrations]: its tables
//   - [github.com/oncebox/oncebox/store]: the interfaces that a store implements
//   - [github.com/oncebox/oncebox/store/memory], [github.com/oncebox/oncebox/store/storetest]: a store for
//     unit tests, and the tests that every store must pass
//   - [github.com/oncebox/oncebox/dedup]: the rules: keys, fingerprints, verdicts
//
// Data flows one way: broker, consumer, store, outbox, sink. The rules depend on neither brokers nor stores.
package oncebox
