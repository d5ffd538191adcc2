// Package layouts tests that this tree finishes what each release has left, on every store that the release had: claims, dead
// letters, outbox messages, open payments, deferred messages and sagas. The last release also finishes what this tree has left,
// as after a rollback. A consumer that began under other rules of reading must be refused until its program accepts the change.
//
// Most files are also compiled in a copy of each release, so they use only what that has. release_test.go lists them. Each
// release is built once, with a test from testdata that takes one step.
package layouts
