// Package erasure finds a person in all that a store holds, and erases what may go, for the action Erase of package repair.
//
// Start with [Action], which walks through a [store.Erasing]. person.go matches identifiers, boundary.go tells them from longer ones,
// and search.go and escapes.go decode what they may be hidden in.
package erasure
