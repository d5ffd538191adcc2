package engine

import "errors"

// Mistakes of a handler, or in the order of its middlewares, that package consumer finds before COMMIT.
var (
	ErrNackedEarly = errors.New("message was nacked by the handler: return an error instead")
	ErrSwallowed   = errors.New("handler failed, and a middleware inside oncebox hid it: put PoisonQueue and the like outside (see consumer.Chain)")
	ErrRanTwice    = errors.New("handler ran more than once in one transaction: put Retry and the like outside (see consumer.Chain)")
	ErrNoTopic     = errors.New("handler returned messages, and has no topic to publish them to: add it by AddHandler, or publish through outbox.Publisher")
)
