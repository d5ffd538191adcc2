// Package cli is the frame of the oncebox commands: it opens a store, prints, and decides the exit status.
//
// A program assembles its commands and calls [Run] with a [Backend]. A command is made with [Reads] or [Changes]. The
// type of its parameter st says which roles of package store it needs; on a store without them it fails and names them.
// No message repeats what the user typed where that may be a key.
//
// Start with session.go. databases.go runs a command on several databases, and print.go has tables and JSON.
package cli
