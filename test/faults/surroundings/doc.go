// Command surroundings runs a small shop while what is around it misbehaves, and counts what comes of it.
//
//	orders ──► broker ──► two services ──► Postgres ──► their relays ──► broker: an event for each order
//	             ▲                             ▲
//	             └── one of these is killed, full, locked, … for a while
//
// Orders come all the time, some of them twice. At the end each has to have one invoice and one event, and none may
// be among what was given up. The last column is how long after the trouble has ended new orders take effect again,
// with all settings as they come.
//
//	main.go     flags, and the table
//	scenes.go   what misbehaves, and how
//	shop.go     the servers, and the orders
//	service.go  a service as a team would write it
//	books.go    what has become of the orders
//	restore.go  a dump is restored, and the payments since then are asked for again
//	manual.go   the same for a whole shop, by the manual's procedure
//	till.go     the ways in which those are made
//
// Run it by `make surroundings`.
package main
