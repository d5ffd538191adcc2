// Package mongodb is for programs whose database is MongoDB. It keeps claims, records, sagas and the outbox in MongoDB: a
// replica set or a sharded cluster, from version 7.0 on. It is a module of its own, so that only its users download the
// driver.
//
//	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url)))
//	st, err := mongodb.New(client.Database("shop"), mongodb.Config{})
//	err = st.Prepare(ctx)
//
// A handler passes its context to the driver, and its writes commit with its claim. It must not start a session or a
// transaction, and must not use its context for operations from several goroutines at once, which a session does not allow.
// MongoDB does not wait for another transaction: a handler that meets one fails with a write conflict, and is run again.
// docs/mongodb.md is the manual.
//
// # Files
//
// A message's transaction is in claims.go, work.go and handler.go, in that order. guard.go and mishap.go watch its commands.
// pulse.go and sessions.go end the transactions that are left open.
// The outbox is written in append.go, under the locks of locking.go and locks.go, and read in windows.go and buckets.go.
// layout.go lists the collections, prepare.go makes them, and shard.go spreads them.
// The decisions that need no query are in store/internal/rules.
package mongodb
