// Command sinks measures how fast the outbox reaches real brokers: the relay with each sink,
// beside a raw client of the same broker, in turns, on one durable Postgres.
//
//	main.go      flags, and the turns
//	outbox.go    a new outbox for each turn, and what fills it
//	relay.go     the relay's turn
//	raw.go       a raw client's turn: pages of the same rows, sent without waiting
//	kafka.go     Kafka: exactly once, at least once, and an idempotent producer (acks=all)
//	jetstream.go NATS JetStream: a stream in files, and PublishMsgAsync
//	rabbitmq.go  RabbitMQ: a quorum queue, persistent messages, confirms
//	report.go    the table
//
// All rows become visible by one COMMIT, at which the clock starts: by then whoever publishes
// is connected and has nothing to do. It stops when the broker has confirmed the last message.
//
// A raw client does what can't be left out, and no more: it reads pages, makes the same
// messages of them and waits for the confirmations at the end. It saves no position, and would
// not know what to do after a failure.
//
// Run it by `make bench/sinks`.
package main
