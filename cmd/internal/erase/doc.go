// Package erase is `oncebox erase`. identifiers.go reads who the person is, and command.go prints what was erased.
package erase
