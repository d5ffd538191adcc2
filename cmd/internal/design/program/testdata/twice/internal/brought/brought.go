// Package brought has a handler for one of the programs.
package brought

import "github.com/ThreeDotsLabs/watermill/message"

// Add adds it.
func Add(router *message.Router, from message.Subscriber) {
	router.AddConsumerHandler("parcels", "parcels", from, func(*message.Message) error { return nil })
}
