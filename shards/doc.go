// Package shards is for those who have outgrown one Postgres server. It runs a program for many databases: one for each
// tenant, region or range of keys.
//
// A transaction can't span two databases. A subscription that serves several stalls when one is
// unavailable, because the waiting messages occupy every worker. So each database is an independent island,
// with its own topic, consumers, relay and sweeper:
//
//	topic orders-eu1 ──► consumers ──► database eu1 ──► relay ──►
//	topic orders-us1 ──► consumers ──► database us1 ──► relay ──►
//
// [New] takes the main function of a single-database program, and [Shards.Run] runs it for each database.
// An island that exits is restarted without affecting the others. The list of databases is reloaded every
// minute, so a new tenant needs no deployment.
//
// Each database has its own namespace, so an order 1 in two of them sends two message IDs and two provider keys; see
// [Database.Pool].
//
// Producers publish to the island's topic. If they can't, use [Split].
package shards
