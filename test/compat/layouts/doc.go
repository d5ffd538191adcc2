// Package layouts tests that this tree finishes what a release has left on MongoDB, Redis and DynamoDB, and the reverse, as
// after a rollback. These tests are also compiled in a copy of the release, so they use only what that has.
package layouts
