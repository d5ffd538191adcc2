// Package dynamodb is for programs whose database is Amazon DynamoDB. It runs transactional and leased consumers, the
// outbox, webhooks, the HTTP guard and jobs, in one table. It has no batches, deferral, versions or sagas.
//
// A transactional handler reads as it likes, and gives its writes to [Add]. They go into the one TransactWriteItems that holds
// its claim and its messages. What it writes through the client is not protected; see [Guard].
//
// The store runs nothing in the background, and the table's TTL deletes what has expired. So it works in a process that is frozen
// between calls, as a Lambda function is.
//
// It is tested on emulators, and has not yet run on Amazon's service. The manual is docs/dynamodb.md. This is a module of its own,
// so that only its users download the SDK.
package dynamodb
