// Package answers asks for the facts of a design that only people know, and stores them in oncebox.yaml.
//
// The table in file.go defines the file's format. [Read] and the editors' [Schema] both derive from it, so they agree.
package answers
