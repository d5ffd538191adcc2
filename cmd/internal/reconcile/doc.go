// Package reconcile compares records with a provider's statement. The comparison changes nothing; [Command] runs it
// on a store, and with --apply completes the records that it proves.
//
// [Load] reads a statement into an [Export]. A [Comparison] then reports how each record differs from it, and whether
// it resolves the record's unknown outcome.
//
// A key identifies one call, but all calls of a step share a reference. A match by reference therefore proves a call
// only if no other call of the step can have caused it. An export never proves that a call had no effect: its data may
// be too old, or the handler may not have sent the reference.
package reconcile
