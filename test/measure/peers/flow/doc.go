// Command flow measures handlers that wait or fail, with lanes and deferral. It ends with a line that programs read:
//
//	FLOW wait12=… wait1=… wide=… peer=… failing=… lost=0 doubled=0 overtaken=0
//
// The first four are of a backlog in Kafka, where each message is a call of 50 ms and a row. The kinds take turns, each
// with new tables and a new group, and a figure is the median of the ratios within a round.
//
//	wait12  a leased handler with 64 lanes over a plain one on watermill-kafka, on 12 partitions
//	wait1   the same on one partition
//	wide    wait12 with 256 lanes
//	peer    the leased handler of wait12 over an unprotected one on Confluent's Parallel Consumer, with 64 threads
//	failing the p99 of healthy messages when 1 % fail until they are dead, over the p99 without failures, on the worst of
//	        four brokers. Messages arrive steadily, and the eight consumers run side by side, with lanes and Defer
//
// These are measured only if -only names them:
//
//	grouped wide with a row that commits by itself, so that records are settled in groups
//	ceiling wide without a consumer, with the row in a transaction: what wide would be if protection cost nothing
//	nolanes wait12 without lanes
//	later   as failing, when one message asks for ten minutes; also without Defer
//	outage  dead letters when everything fails for 170 s: the most with lanes or Defer, a slash, and those with neither
//	memory  the peak of the live heap with a million waiting messages and one stuck key, with Defer or without
//	tenants the throughput of 50 healthy tenants beside 10,000 waiting messages of another, a slash, and beside as many failing
//	        ones, each over the throughput without that tenant
//
// After every turn the rows are compared with what was sent. If a message is lost, doubled or overtaken within its key,
// the command names the turn and fails.
//
//	main.go     flags, and the last line
//	plan.go     the messages of a topic, and their keys
//	books.go    what the rows say of them
//	turn.go     one consumer with its tables
//	brokers.go  topics and subscribers
//	backlog.go  the rounds on a backlog, and their rates
//	kinds.go    the ways to work it off
//	peer.go     the process of Peer.java, with the libraries of jars.txt
//	steady.go   consumers side by side, and how long their messages wait
//	failures.go failing, later and outage
//	memory.go   memory
//	tenants.go  tenants
//
// Run it on a machine that has nothing else to do: make bench/flow. It takes about five minutes.
package main
