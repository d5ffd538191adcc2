// Package program reads Go source to find the operations that can be repeated, and their protection.
//
// docs/design.md says what counts as protected.
package program
