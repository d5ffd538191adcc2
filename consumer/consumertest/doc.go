// Package consumertest is for those who test their handlers. It tests a handler against redeliveries, failures, and crashes
// between the effect and the ack:
//
//	func TestBill_Survives(t *testing.T) {
//		consumertest.Survives(t, func(t *testing.T) consumertest.Case {
//			db := consumertest.Postgres(t, createTables)
//			return consumertest.Case{
//				Harness: consumertest.New(t, db.Store, billing(), bill),
//				Message: placed("o1", 100),
//				Changed: placed("o1", 99900),
//				Poison:  placed("o2", -1),
//				Effects: db.Rows(`SELECT order_id, cents FROM invoice`),
//			}
//		})
//	}
//
// If the handler loses or repeats an effect, the test fails with an explanation, such as "After a crash
// before COMMIT the message takes effect twice. The handler writes outside the claim's transaction."
//
// [Survives] runs all scenarios. [Harness.Deliver] makes one delivery, with a [Fault] of your choice. Use
// [New] for handlers of consumer.New, and [NewLeased] with a [Provider] for those of consumer.NewLeased.
// [EndpointSurvives] is for transactional HTTP endpoints, and [SagaSurvives] for a saga with its receivers. [Sign] signs a webhook.
// Take the store from [Postgres], from package store/mongodb or store/dynamodb, or from store/memory, which needs no server.
// On a [Broker], a whole service runs without a server, also in simulated time.
//
// # Limits
//
// A simulated crash ends the handler's goroutine and disconnects its consumer from the store and the
// provider. Unlike in a real crash, the handler's deferred functions and the goroutines that it started
// still run. A harness has no broker: the test chooses the number and order of deliveries.
package consumertest
