// Package dedup is for handlers that mark their errors, and programs that make their own keys. It holds the rules of
// oncebox: what identifies an intent, when two deliveries are duplicates, and how a delivery is treated. It is pure: it uses
// no clock, database or broker. All stores and consumers share its keys, fingerprints and verdicts.
//
// A [Key] identifies an intent within a scope. With the consumer's name it yields a [ClaimID], 16 bytes that identify
// the claim in tables, logs and errors. A [Fingerprint] digests the fields that must be equal under one key. A
// [Record] is the stored claim, and [Decide] returns the verdict on a delivery that finds one:
//
//	              claim taken
//	(no record) ──────────────► PROCESSING ──── complete ───► COMPLETED
//	                             │   ▲  │
//	                      extend │   │  └────── fail ───────► FAILED
//	                             ▼   │
//	                            lease run out: reclaim
//
// On the transactional path a claim is inserted as COMPLETED. It is invisible until COMMIT, so other transactions
// never read it as PROCESSING, and a crash leaves nothing behind.
//
// The arrows are the transitions of [Record], from [Begin] to [Record.Resolve]. They specify how a store changes a
// record. store/memory calls them directly. A database backend uses its own statements, which store/storetest
// compares with them in random histories.
//
// # Guarantees
//
//   - The same consumer, scope and key give the same claim id on every machine and in every release. Golden vectors
//     in the tests enforce this.
//   - Encodings are length-prefixed, so different inputs never have the same encoding.
//   - A key that varies with time, is empty, or holds control characters is refused.
//   - A fingerprint distinguishes absent, null and empty, compares in constant time, and carries its version.
//   - [Decide] checks for a different fingerprint before anything else.
//   - No key and no fingerprint is printed: formatting one shows a short digest.
//
// # Not promised
//
// The package cannot verify that a key identifies the intent. A key that is regenerated for each retry defeats
// deduplication; docs/consumers.md#keys shows how to choose one.
package dedup
