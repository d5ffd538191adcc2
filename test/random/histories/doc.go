// Command histories draws the types, tags and spellings of one consumer at random, changes them in deployments, and checks what has
// become of each message.
//
// A history is a story (story.go) drawn from one seed (draw.go). Deployments that differ in types, tags and settings
// (deployment.go) start side by side, stop, and are rolled back. Producers send in several spellings (message.go). An
// operator redrives, drops and erases (operator.go), and days pass on the store's clock. It is played on a real Postgres,
// with a stream in it as the broker (life.go). After each step the service comes to rest, and the judge (judge.go) looks
// at the database:
//
//	vanished   a message is gone, though it was not handled as it was sent, and is no duplicate, not stale,
//	           not declared to be skipped, and not removed by an operator
//	doubled    an intent has taken effect twice, or after it was forestalled
//	reordered  a message has passed an earlier one of its key, or an older version has followed a newer one
//	stalled    the service does not come to rest, a harmless deployment is refused, or a sound message can't be
//	           run in the end
//
// A history in which Run has refused a deployment with reason goes on without it, and also counts as refused. A wrong one
// is printed with its seed, and the shortest of each kind is shrunk. -replay takes the printed story:
//
//	make histories ARGS='-histories 2000'
//	make histories ARGS='-replay "start A hold; send m1 broken; send m2; read A; finish"'
//	make histories ARGS='-against HEAD~1'
//
// With -sqs, FIFO queues carry the stream to its consumers (sqs.go). With -from or -alone it runs package upgrades instead.
//
// # What may happen
//
// Later messages may pass a letter that does not hold its key, and a kept message that holds none. After
// an accepted change of keys, an intent may run under each of its keys. Two more ways to pass a message are counted apart, if the service
// has warned of them: deployments with different ordering keys, and the rollout of a type that has a Tenant.
//
// # What is left out
//
// Pauses, rebuilds, restores and sagas are in package world. Deployments are services in one process, and change only while
// that is at rest. The databases of a story with shards live it one after the other. A statement stands in for the relay.
//
// # Adding to it
//
// A trait of a deployment, a spelling or a verb is one entry in the table of its file. -against leaves out sqs.go.
package main
