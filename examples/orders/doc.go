// Command orders is the demo: three consumers handle the same orders under the same failures.
//
// Orders are published to a real broker (Kafka, NATS, RabbitMQ, or Postgres itself), some of them twice. Worker
// processes bill them into Postgres while they are killed with SIGKILL, some handlers outlast the ack timeout, and some
// fail at first. Each invoice has an event; with oncebox it goes through the outbox, whose relays are killed as well.
// In the end, a plain handler has billed orders twice and Watermill's Deduplicator has lost some. oncebox has done
// neither, and has published every event in order, exactly once if the broker supports that.
//
//	main.go      flags, and the three columns one after another
//	column.go    one column: its tables and topics, its workers, its end
//	open.go      the broker; open_nokafka.go is what make builds for the others
//	produce.go   the orders, and what is done to them
//	worker.go    a worker process
//	protect.go   what makes the three columns differ: start here
//	bill.go      the handler
//	event.go     what the handler publishes about an invoice, and the direct way to publish it
//	relay.go     a relay process, which publishes what the outbox holds
//	chaos.go     the processes: start, kill, count
//	books.go     the results
//	published.go the events, read back from their topic
//	speed.go     how many messages a second take effect, without kills
//	progress.go  the progress display
//	report.go    the table, and the lines for scripts
//
// Run it by `make demo`, or `make demo BROKER=kafka`.
package main
