// Package restoring plays the restore of a shop's database: a backup, more work, the procedure of docs/deployment.md after the provider
// has forgotten its keys, and an operator who has only the command and the provider's export.
//
//	story.go     what happens
//	shop.go      the program: payments, a saga, endpoints and delayed messages
//	play.go      one history
//	broker.go    the replay, and when all is quiet
//	operator.go  the commands
//	judge.go     the books
package restoring

// Way is how an order is paid.
type Way string

// The ways.
const (
	ByMessage  Way = "message"  // a leased consumer
	ByDelay    Way = "delay"    // a transactional consumer, whose delayed event a leased one pays
	ByEndpoint Way = "endpoint" // a transactional endpoint, likewise
	ByGuard    Way = "guard"    // a guarded request
	ByPurchase Way = "purchase" // a saga that charges and confirms
)

// Order is an intent. It is also the payload of each message about it.
type Order struct {
	ID  string `json:"id" once:"key,nofingerprint"`
	Way Way    `json:"way"`
}

// Story has the orders: Before come before the backup, Lost between it and the disaster, and Down while the shop is down.
type Story struct{ Before, Lost, Down []Order }
