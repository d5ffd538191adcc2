// Package postgres is for programs whose database is Postgres. It stores claims in Postgres, in the same transaction as the
// handler's writes. It is the store that oncebox is designed for.
//
// # Where to start
//
// [New] returns a [Store] on pgx, and [NewSQL] one on database/sql. In the source, this package is the transaction of
// a message:
//
//	claim.go     a claim is taken: Begin, and its INSERT (for a batch: batch.go, claimmany.go, yield.go, watchdog.go)
//	tx.go        the handler writes: TxFrom; queue.go and append.go hold back what can wait for COMMIT
//	unit.go      Commit or Rollback; commit.go is the last round trip
//	failure.go   a failed run is counted, or the message is dead-lettered
//	sql.go       the same on database/sql; joined.go is the handle for repositories, and internal/joined its driver
//
// All else is in parts below internal, each with its own SQL:
//
//	relay     the outbox after COMMIT; a parked message is retried in parked.go, and by an operator in operator.go
//	wake      tells relays in other processes of a COMMIT
//	flow      deferred messages, versions, and the marks of runs that may kill their process
//	records   leased intents and their provider calls
//	sagas     instances, timers and logs
//	sweep     deleting what has expired
//	admin     dead letters, repairs, monitoring and privileges
//
// They reach the database through internal/db. internal/sqltext and internal/catalog find out what a handler's
// statement may do to its transaction.
//
// # Round trips per message
//
//	trip 1   BEGIN · settings · claim          Begin
//	         the handler's statements          TxFrom(ctx)
//	trip n   COMMIT, its tag checked           Unit.Commit
//
// The claim is one INSERT … ON CONFLICT DO NOTHING, pipelined with BEGIN, so it adds no round trip to
// an ordinary handler. If the next message is already known, its claim is sent with the COMMIT, which
// saves one. A duplicate costs two round trips, writes nothing and uses no transaction ID. Runs of
// duplicates, as after an offset reset, are looked up in groups instead.
//
// A claim that another transaction holds is in flight. By default a duplicate does not wait for it, because
// the statement first tries an advisory lock on the claim ID. Safety depends on the primary key, not on that
// lock. It depends on both only for intents with a stable time whose age is close to [RingMaxAge].
//
// # The handler's transaction
//
// [TxFrom] returns the claim's transaction. The handler can't commit it or roll it back, Begin creates a
// savepoint, and it is closed when the handler returns. Code built on database/sql (GORM, sqlc, ent) uses [NewSQL]
// and [SQLTxFrom], with the same statements and guarantees and one more round trip, since database/sql can't
// pipeline. [WithTx] and [WithSQLTx] let a unit test call a handler in the test's own transaction.
//
// # Round trips per saga step
//
//	trip 1   BEGIN · the step's first Exec            TxFrom(ctx)
//	trip n   state · timer · log · messages · COMMIT  ChangeSaga
//
// The instance is not locked until round trip n, which fails if it has changed since the runner read it. A caller
// that has not read it, such as one that delivers an answer, locks and reads it in a separate round trip.
//
// Inside a handler, the instance is locked and saved in the claim's transaction, under a savepoint. A
// failed change is rolled back on its own, and the handler can continue.
//
// # Clock and isolation level
//
// Decisions use the database's clock, through the schema's clock() function. Transactions are READ COMMITTED, whatever the
// session's default is, unless a claim or a settlement asks for a stricter level. That costs a message one more round trip, and a request two.
//
// # Batches
//
// Messages can share a transaction, up to the server's max_locks_per_transaction (64 by default), since each claim
// holds a lock. A batch ends early when a handler leaves state that the next one could see; "Batches" in
// docs/batches.md lists the causes and what else differs.
//
// # PgBouncer
//
// All advisory locks, settings and savepoints are local to the transaction. A connection's session
// defaults are read once a minute, so they must be the same on all server connections behind one
// address: set default_transaction_isolation and idle_in_transaction_session_timeout on the role, not
// in the connection string. In transaction mode, set pgx to QueryExecModeExec or CacheDescribe, unless
// PgBouncer is 1.21 or newer with prepared statements enabled.
//
// # Privileges
//
// A service's role needs USAGE on the schema; SELECT, INSERT, UPDATE and DELETE on its tables; and USAGE and SELECT on
// its sequences. [Grants] returns a minimal set instead. While a grant is missing, messages wait and are not
// dead-lettered. The same applies when the server is unavailable, full, locked, read-only or refusing connections.
//
// # Refused databases
//
// Before its first claim, a process tries to take one claim twice in a transaction that it rolls back.
// A database that allows this is refused with [ErrUnsafeDatabase]. So is the coordinator of a Citus
// cluster with workers: connect to the worker that has the rows, or see [Config.NothingDistributed].
package postgres
