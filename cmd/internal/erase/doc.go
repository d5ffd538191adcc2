// Package erase is `oncebox erase`: it finds a person in all that a store holds, and erases what may go.
//
// Start with erasure.go, which walks through a [store.Erasing]; command.go prints the result. person.go matches
// identifiers, boundary.go tells them from longer ones, and search.go and escapes.go decode what they may be hidden in.
package erase
