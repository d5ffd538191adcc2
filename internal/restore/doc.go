// Package restore has what consumers, sagas and jobs share to be safe on a database that has gone back: when an intent came
// into being, up to when records may be missing, and keys that don't depend on what was lost.
//
// # The rule
//
// Nothing runs on a server until the process has checked that server.
//
// An incarnation is a cluster, a database, a timeline and the time at which the server started. Within one, no durable commit
// is lost. A new one has a prefix of the commits of an earlier one, so a restart, a failover and a snapshot are one case.
//
// # The fence
//
// Each transaction that takes a claim, a lease or due work fails on any server but the one that the process has admitted. The server
// decides that, so a pooler hides nothing. Such a failure counts no attempt, and starts the check. An idle process asks by itself.
//
// # The check of a process
//
// The process first cuts off its subscriptions on logs, so nothing that they have fetched runs afterwards. It then looks for its last
// commits. The last one in the server's log is among those after whose return no other was sent, so if these are there, all are. A missing one
// proves a loss, and begins a restore. The process stores its answer, and only then admits the server.
//
// # The check of a consumer
//
// A consumer's stored position is true of the database that has it: the broker was asked first, so the claims that the position
// covers had committed before it, and it can be saved only on the incarnation for which the consumer was checked.
//
// So on a new incarnation, one process moves the group back to that position, and then gives the position the new incarnation. No process
// subscribes before that, so lost messages run before later ones of their key. On Kafka it waits until the group is empty, since a member
// could still commit what only the former server had. It first stores how far the group had acked: a message from before there that
// has no claim proves a loss too. Each consumer goes on by itself, and a kill or a second failover only repeats the check.
//
// A queue and a loop can't go back. Neither do an observer, a shared group, and a consumer whose keys have changed since its position.
//
// # The verdict
//
// Transactional handlers need no verdict, since all that they have lost is lost whole. Effects outside the database wait for one, and
// so do jobs, delayed messages, timeouts and retries. The verdict waits for the consumers' checks. The store lists the processes that run,
// and one that has taken itself off the list has all its commits there.
//
//   - Nothing is lost if a process has lived through the change, and each listed one has found its commits. A process that the store
//     does not know gets a few seconds to object. One whose last write is a letter or a deferral of a queue's message can't answer.
//   - Without all answers, the consumers' checks are enough if the timeline is the same, or if commits have waited for a replica.
//   - A proven loss holds the work until an operator ends the restore.
//   - What is left is a sign, which holds the work until an operator answers: an asynchronous replica, another cluster or database, or a start
//     long after the last sign of a running service.
//
// # Limits
//
// What an ended process has done, and no consumer reads again as acked, can be lost unnoticed in two cases: by a snapshot of the last ten
// minutes, which passes for a restart, and if the store lacks even the start of that process, while all that it lists have their commits.
// A replica does not learn that commits have stopped waiting for it, so the cluster must not promote one that it has dropped.
// Functions and programs without a service check no server.
package restore
