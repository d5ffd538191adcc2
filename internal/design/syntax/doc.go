// Package syntax analyses Go source: folders, imports, and what names refer to. It needs neither the go command nor a
// program's dependencies.
package syntax
