// Package migrations is for programs that set up their Postgres database themselves. It creates and upgrades the tables of
// oncebox with numbered SQL migrations. The tables have their own schema, "oncebox" by default.
//
// [Up] is safe to call from many processes at once: the calls are serialized, and only the first has work to do. A
// released migration is never edited.
//
// Up holds a session's advisory lock while it runs, so it needs a direct connection, not
// one through PgBouncer in transaction mode.
package migrations
