// Package compare compares records with a provider's export, for the action Reconcile of package repair.
//
// [NewExport] indexes the rows. A [Comparison] reports how one record differs from them, and whether they resolve its unknown
// outcome. An [Action] does that for a store, and applies what is proven. restored.go decides the records that a restore holds.
//
// A key identifies one call, but all calls of a step share a reference. A match by reference therefore proves a call
// only if no other call of the step can have caused it. An export never proves that a call had no effect: its data may
// be too old, or the handler may not have sent the reference.
package compare
