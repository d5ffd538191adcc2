// Command orders is the demo: three consumers handle the same orders under the same failures.
//
// Orders are published to a real broker (Kafka, NATS, RabbitMQ, or Postgres itself), some of them twice. Worker
// processes bill them into Postgres or MongoDB while they are killed with SIGKILL, some handlers outlast the ack
// timeout, and some fail at first. Each invoice has an event; with oncebox it goes through the outbox, whose relays are
// killed as well.
//
// In the end, a plain handler has billed orders twice and Watermill's Deduplicator has lost some. oncebox has done
// neither, and has published every event in order, exactly once if the broker supports that.
//
//	main.go      flags, and the three columns one after another
//	column.go    one column: its tables and topics, its workers, its end
//	service.go   the column of oncebox, as a service: start here
//	router.go    the other two columns, on Watermill's router
//	bill.go      the messages, and the handler of all columns
//	database.go  what the demo asks of a database
//	postgres.go  that on Postgres
//	mongodb.go   that on MongoDB, which make leaves out for Postgres
//	broker.go    the service's broker; Kafka is in open.go, which make leaves out for the others
//	produce.go   the orders, and what is done to them
//	worker.go    a worker or relay process
//	chaos.go     the processes: start, kill, count
//	books.go     the results
//	published.go the events, read back from their topic
//	speed.go     how many messages a second take effect, without kills
//	progress.go  the progress display
//	report.go    the table, and the lines for scripts
//
// Run it by `make demo`, `make demo BROKER=kafka`, `make demo STORE=mongodb` or `make demo STORE=mongodb-sharded`.
package main
