// Command wide times ways into oncebox, each beside a baseline.
//
// A row has two ways, which take turns: its baseline, and ours. Each turn has a new database, and handles a fixed number of messages
// after a warm-up. Its effects are then counted. A ratio is taken within a round, and the median of the rounds counts.
//
//	main.go       flags, and the rounds
//	rows.go       what is compared with what
//	turn.go       one turn: its database and its books; stopwatch.go has its time
//	network.go    the delay before Postgres
//	report.go     the tables, and the line that programs read
//	orders.go     the message and the handlers that most rows share
//	topics.go     a broker's topic that is filled with orders
//	running.go    starting and stopping services and workers
//	loops.go, backlogs.go, webhooks.go, nats.go, routers.go, sqs.go, jobs.go    the ways
//
// Run it on a machine that has nothing else to do: make bench/wide.
package main
