// Command differential writes programs at random, and checks that oncebox does not change their books.
//
// A program is a handler (steps.go, wrappers.go), a wiring (options.go, forms.go, whole.go, flow.go, encrypted.go),
// messages and faults (faults.go, expiry.go), all drawn from one seed. It runs twice on a real Postgres:
//
//	trial      the SQL subscriber → Watermill's router → oncebox → the handler
//	reference  the same handler on plain pgx, in one transaction for each distinct message
//
// Both must leave the same rows in the same order, the same events in the same order for each key, the same sagas, and the same
// failed messages; with many ordering keys, only the order within each counts. A wiring that oncebox refuses by name before it acks anything is counted apart. So is one that
// it refuses for single messages, by dead letters that name the way out, if all else is the same. A message that
// fails again and again without becoming a dead letter has stalled. No verdict depends on how fast the machine is.
//
// A program that differs or stalls is shrunk, and printed as Go and as one line, which -replay takes:
//
//	make differential ARGS='-programs 20000'
//	make differential ARGS='-replay "savepoint(insert) queue | batch | o1 o2"'
//
// # What may differ
//
// No step uses now(), sequence numbers, locks, NOTIFY, the pool, or a setting of the session other than the role.
// In these cases a message may either take effect in full or fail, and the reference follows the trial:
//
//   - its handler ignores the error of a queued statement;
//   - it ignores an error of the client after it has queued or published something;
//   - it interrupts a query, or leaves its rows open.
//
// An endpoint answers 503 in place of a refusal that follows a statement's timeout, since that may have caused it (docs/http.md).
// These handlers time out in every run, so their client takes that 503 for the refusal.
//
// # Adding to it
//
// A step, a wrapper, an option, a form or a fault is one entry in the table of its file. Its traits keep it from
// programs in which it makes no sense. A new entry changes what the seeds draw, but not what -replay runs.
package main
