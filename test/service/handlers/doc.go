// Package handlers tests ordinary handlers, and the code around them, under a real router, subscriber and Postgres: each
// must have the same effects whether or not messages share a transaction, and none may stall. The tests name known
// kinds of fault; test/random/differential looks for unknown ones.
package handlers
