// Package containers holds the manual's TestMain for testcontainers-go. It needs Docker, so it is only compiled, by
// `make vet`. Its module is outside the workspace, to keep Docker's client from the others.
package containers
