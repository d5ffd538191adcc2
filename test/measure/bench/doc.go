// Command bench measures what oncebox costs: the same message handled bare and through
// the middleware, on one durable Postgres, in one interleaved run.
//
// Machines are noisy, so every figure is a ratio. Each worker draws the variant anew for
// every operation; a slow second then slows all variants alike, and the ratio of their
// mean latencies stays. Round trips are counted on the socket, WAL by the server's own
// insert position while one variant runs alone.
//
// Run it by
//
//	make bench
//
// which starts a Postgres with fsync on. A server without it is refused: it would hide
// what COMMIT costs. With -stored it measures how claims do beside many millions of others:
//
//	make bench ARGS='-connections 16 -stored 50000000 -duration 1m'
package main
