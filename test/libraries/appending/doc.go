// Package appending runs what the manual says of appending to the outbox as one table: each sentence, on each kind of
// transaction, with each driver. The sentences are in sentences_test.go, and the kinds in kinds_test.go.
package appending
