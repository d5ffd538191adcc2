// Command consume measures how fast orders get from a Kafka topic into Postgres: by a plain handler
// on Watermill's own subscriber, and by what oncebox offers, in turns on the same servers.
//
//	Kafka, 12 partitions ──► handler ──► one row of about 300 bytes each, on a durable disk
//
// Every turn has new tables and a new consumer group. Its time is that at full load, without the first
// tenth of the messages and the last; then the rows are counted: what is missing, and what is there
// twice. The kinds take turns, since machines are quick and slow by the minute: each is compared with
// the plain handler of its own round.
//
//	main.go    flags, and the rounds
//	kinds.go   the ways to handle an order
//	typed.go   typed handlers, and their untyped twins
//	door.go    what -door measures: those, events.go and endpoints.go; rotation.go is how
//	steady.go  what an order costs when they come one by one
//	twins.go   the same kinds with lanes and Defer, for -lanes and -defer
//	turn.go    one turn: its group, its time, its books
//	latency.go one message in an idle system
//	bench.go   the topics and tables
//	report.go  the table, and the line that programs read
//
// Run it on a machine that has nothing else to do: make bench/consume.
package main
