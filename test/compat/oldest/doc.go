// Package oldest runs tests of the library on the versions that its go.mod names. All other tests get the newer ones of the workspace.
package oldest
