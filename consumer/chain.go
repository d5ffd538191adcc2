package consumer

import (
	"errors"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/wiring"
)

// ChainConfig selects the middleware that [Chain] combines with oncebox. All fields are optional.
type ChainConfig struct {
	// Outer is the outermost middleware, such as metrics. It must not retry or hide errors.
	Outer []message.HandlerMiddleware
	// PoisonQueue is Watermill's middleware that publishes failed messages. It is rarely needed, because
	// they are stored as dead letters. It gets no message whose failure is not counted, as in a shutdown or an
	// outage, with a busy claim, or with a wiring that is refused.
	PoisonQueue message.HandlerMiddleware
	// Retry retries a failed message in the process, with ResetContextOnRetry enabled. Each run has its own
	// transaction and counts as an attempt. An error marked with dedup.RetryAfter is not retried here: the
	// message returns to the broker.
	Retry *middleware.Retry
	// CorrelationID carries the correlation id to produced messages.
	CorrelationID bool
	// Timeout bounds the handler's context, below the consumer's HandlerTimeout.
	Timeout time.Duration
}

// Protector is a [Consumer] or a [Leased] consumer.
type Protector interface {
	// Middleware makes a handler take effect once for each intent.
	Middleware(next message.HandlerFunc) message.HandlerFunc
	// handlerTimeout returns 0 for a nil receiver.
	handlerTimeout() time.Duration
}

func (c *Consumer) handlerTimeout() time.Duration {
	if c == nil {
		return 0
	}
	return c.config.HandlerTimeout
}

func (l *Leased) handlerTimeout() time.Duration {
	if l == nil {
		return 0
	}
	return l.config.HandlerTimeout
}

// Chain returns the middleware of a handler in the only order that is safe, outermost
// first:
//
//	outer → poison queue → retry → oncebox → correlation id → timeout → recoverer → handler
//
// Add it to the handler, not to the router: handler.AddMiddleware(chain...). A wrong order is rejected
// before COMMIT. With Chain, so is a retry inside the transaction by any middleware.
func Chain(c Protector, config ChainConfig) ([]message.HandlerMiddleware, error) {
	if c == nil || c.handlerTimeout() == 0 {
		return nil, errors.New("chain: consumer: missing")
	}
	if config.Timeout < 0 || config.Timeout > c.handlerTimeout() {
		return nil, fmt.Errorf("chain: Timeout: %v is not between 0 and HandlerTimeout %v", config.Timeout, c.handlerTimeout())
	}
	chain := append([]message.HandlerMiddleware(nil), config.Outer...)
	if config.PoisonQueue != nil {
		chain = append(chain, wiring.Sparing(config.PoisonQueue, engine.IsBlameless))
	}
	if config.Retry != nil {
		retry := *config.Retry
		retry.ResetContextOnRetry = true
		asked := retry.ShouldRetry
		retry.ShouldRetry = func(params middleware.RetryParams) bool {
			return dedup.DelayOf(params.Err) == 0 && (asked == nil || asked(params))
		}
		chain = append(chain, retry.Middleware)
	}
	chain = append(chain, c.Middleware)
	if config.CorrelationID {
		chain = append(chain, middleware.CorrelationID)
	}
	if config.Timeout > 0 {
		chain = append(chain, middleware.Timeout(config.Timeout))
	}
	return append(chain, recoverer, watch), nil
}

// recoverer converts a handler's panic to an error. Watermill's Recoverer prints the whole value, which may
// reveal a message, or a key in the details of a database error.
func recoverer(next message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) (produced []*message.Message, err error) {
		defer func() {
			if fault := recover(); fault != nil {
				produced, err = nil, engine.Panicked(fault)
			}
		}()
		return next(msg)
	}
}
