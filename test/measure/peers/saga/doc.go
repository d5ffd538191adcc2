// Command saga measures how fast sagas get done: oncebox's beside workflows of DBOS Transact,
// with the same three steps and the same statements, on the same Postgres, in turns.
//
//	reserve stock ──► charge ──► confirm        a share of the orders is refused at the last
//	release stock ◄── refund ◄──────┘           step, for good, and must be undone
//
// All orders come at once. In both, a step's writes and the note that it is done are one
// transaction. After every turn the books are checked: nothing missing, nothing twice, and
// nothing left of what was undone.
//
//	main.go    flags, and the turns
//	turn.go    one turn: new tables, a warm-up, the figures, the books
//	orders.go  the steps
//	books.go   the tables that they write to, and what must be in them
//	pool.go    the same connections for both, with their round trips counted
//	ours.go    oncebox
//	dbos.go    DBOS
//
// Run it on a machine that has nothing else to do: make bench/saga.
package main
