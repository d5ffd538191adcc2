// Package fakeprovider is a payment provider for tests and examples: a local HTTP server that treats idempotency keys
// as a real one does, injects planned faults, and records its charges.
//
//	fake, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
//	defer fake.Close()
//	fake.Plan("order-1", fakeprovider.LoseAnswer) // charges, and the answer never arrives
//	… POST fake.URL+"/v1/charges" with intent=order-1 …
//	fake.Charges()                                // map[order-1:1]
//
// Every POST, PUT, PATCH and DELETE is a charge, whatever its path. A test names the business intent in the header
// [IntentHeader], in the field intent of the body or its metadata, or as order_id in a form's metadata, and counts
// charges by it; the fake never uses it to detect duplicates. Answers and key handling follow the provider's
// documentation. The profile sets where the key is sent, how long it is remembered, and what a replay returns.
//
// Where the documentation is unclear, the fake assumes the worst: a provider that stores only successes forgets a
// charge that ended in an error or whose answer was lost. [Paths] lists the payment endpoints.
//
// GET looks up charges by id, the last part of the path, or by intent or reference, as a query; a
// reconciler uses this. The answer is {"charges": [{"id": …, "intent": …, "reference": …}]}.
//
// The server is plain HTTP with its state in this process: processes that a test starts and kills
// can use it by its URL.
package fakeprovider
